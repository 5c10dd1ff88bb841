/* INFO site, CLUSTER SITE STATUS and CLUSTER SITEINFO. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include "log.h"
#include "standby_private.h"

#define LOG_PAUSE_US 10000000
#define ERROR_RANGES_MAX 120 /* characters */

void standby_complain(struct standby *s, const struct site_address *about, const char *problem)
{
    bool first = s->error[0] == '\0';
    snprintf(s->error, sizeof(s->error), "%.100s:%u: %.260s", about->host, about->port, problem);
    for (char *at = s->error; *at; at++)
        if ((unsigned char)*at < ' ')
            *at = ' ';
    if (s->now_us < s->error_logged_us + (first ? LOG_PAUSE_US / 10 : LOG_PAUSE_US))
        return;
    s->error_logged_us = s->now_us;
    log_warning("Cannot use the other site's node %s", s->error);
}

const char *standby_node_obstacle(const struct standby *s)
{
    const struct cluster_view *view = cluster_view_get(s->cluster.shared);
    if (!view || standby_slots_first(s->slots) == SLOTS)
        return NULL;
    if (s->primary && view->sync.refusal != SYNC_REFUSAL_NONE && !view->sync.postpones)
        return "synchronous replication refuses writes: see CLUSTER SYNC STATUS";
    return s->host.obstacle(s->host.arg, s->primary);
}

bool standby_site_obstacle(const struct standby *s, unsigned flags, char text[SITE_ERROR_SIZE])
{
    const struct cluster_view *view = cluster_view_get(s->cluster.shared);
    struct slice name = slice_str(s->site->unfit);
    if (!(s->site->any & flags))
        return false;
    for (uint32_t i = CLUSTER_VIEW_SELF; view && i < view->node_count; i++)
        if (strcmp(view->nodes[i].id, s->site->unfit) == 0 && view->nodes[i].ip.len > 0)
            name = view->nodes[i].redirect;
    snprintf(text, SITE_ERROR_SIZE, "node %.*s %s", (int)name.len, name.data,
             s->site->any & SITE_UNSAVED ? "cannot save its cluster-config-file"
                                         : "cannot accept writes: see its site_node_error");
    return true;
}

/* Returns the number of recorded slots, and stores their ranges unless there are none. */
static unsigned lost_slots_get(const struct standby *s, struct text *ranges)
{
    const struct site_loss *loss = &s->site->loss;
    if (s->record.role != SITE_HALTED || loss->epoch != s->record.epoch)
        return 0;
    site_ranges_print(ranges, loss->slots);
    return standby_slots_within(loss->slots, 0, SLOTS - 1);
}

static void halt_print(const struct standby *s, struct text *out)
{
    struct text ranges = {0};
    unsigned lost = lost_slots_get(s, &ranges);
    bool halted = s->record.role == SITE_HALTED;
    /* Version 0.4 halts only for lost data, and records no set of slots, not even an empty one.
     * No set can stand for that, so the record is not converted. */
    bool unsaved = lost == 0 && s->site->loss.epoch == s->record.epoch;
    const char *reason = unsaved ? "unsaved-copy" : "lost-data";
    if (s->record.role != SITE_ACTIVE) {
        text_printf(out, "site_halt_reason:%s\r\nsite_lost_slots:%s\r\n", halted ? reason : "",
                    lost > 0 ? ranges.data : "");
        text_printf(out, "site_lost_slot_count:%u\r\nsite_lost_slots_complete:%d\r\n", lost,
                    halted && s->site->primaries & SITE_READY);
    }
    text_printf(out, "site_error:");
    if (lost > 0)
        text_printf(out,
                    "the source has lost its data in the slots %.*s%s. Promote this site, or run "
                    "'slotwire cluster diagnose' at the source",
                    ERROR_RANGES_MAX, ranges.data, ranges.len > ERROR_RANGES_MAX ? "..." : "");
    else if (halted && !unsaved)
        text_printf(out, "the source has lost its data. Promote this site, or run 'slotwire "
                         "cluster diagnose' at the source");
    else if (halted)
        text_printf(out, "the source cannot prove its history, and this site cannot save its copy. "
                         "Check the free disk space and site-saved-copies-limit, and then run "
                         "'slotwire cluster follow'");
    else
        text_printf(out, "%s", s->error);
    text_printf(out, "\r\n");
    free(ranges.data);
}

static void copy_print(const struct standby *s, struct text *out)
{
    const struct standby_progress *p = &s->progress;
    bool up = s->primary ? standby_feeds_are_up(s) : s->site->primaries & SITE_CURRENT;
    text_printf(out, "site_source_kind:%s\r\nsite_source_id:%s\r\nsite_link_up:%d\r\n",
                site_kind_names[s->record.kind], s->record.other, up);
    text_printf(out, "site_lag_ms:%" PRId64 "\r\nsite_data_time_ms:%" PRIu64 "\r\n",
                standby_lag_ms(s), p->data_ms);
    text_printf(out, "site_promotable:%d\r\nsite_current:%d\r\n", site_is_promotable(s->site),
                site_is_current(s->site));
    text_printf(out, "site_slots_following:%u\r\nsite_slots_reconciling:%u\r\n", p->following,
                p->slots - p->following - p->missing);
    text_printf(out, "site_slots_missing:%u\r\nsite_backlog_too_small:%d\r\n", p->missing,
                s->now_us < s->small_backlog_us);
}

static void info_print(const struct standby *s, struct text *out)
{
    const struct site_record *r = &s->record;
    struct standby_counts counts;
    text_printf(out, "site_role:%s\r\n", site_role_names[r->role]);
    if (r->role == SITE_NONE)
        return;
    text_printf(out, "site_id:%s\r\nsite_group:%s\r\nsite_generation:%" PRIu64 "\r\n", r->id,
                r->group, r->generation);
    text_printf(out, "site_settled:%d\r\nsite_awaited_node:%s\r\nsite_peers:%s\r\n",
                s->site->settled, s->site->awaited, r->peers);
    if (r->role != SITE_ACTIVE)
        copy_print(s, out);
    else if (r->data_ms)
        text_printf(out, "site_data_time_ms:%" PRIu64 "\r\n", r->data_ms);
    text_printf(out, "site_feeds:%u\r\n", standby_feeds_count(s, &counts));
    text_printf(out, "site_input_bytes:%" PRIu64 "\r\nsite_input_wire_bytes:%" PRIu64 "\r\n",
                counts.bytes, counts.wire_bytes);
    text_printf(out, "site_reconciled_slots:%" PRIu64 "\r\nsite_keys_copied:%" PRIu64 "\r\n",
                counts.reconciled_slots, counts.copied_commands);
    text_printf(out, "site_output_bytes:%" PRIu64 "\r\nsite_outgoing_feeds:%u\r\n",
                counts.output_bytes,
                (unsigned)atomic_load_explicit(&s->host.positions(s->host.arg)->senders,
                                               memory_order_relaxed));
    const struct cluster_view *view = cluster_view_get(s->cluster.shared);
    const char *obstacle = standby_node_obstacle(s);
    text_printf(out, "site_writable:%d\r\n", !s->fenced && view && view->ok);
    text_printf(out, "site_detached:%d\r\nsite_unfenced:%d\r\nsite_node_error:%s\r\n",
                site_is_detached(r), r->role == SITE_ACTIVE ? s->rival[0] != '\0' : s->unwatched,
                obstacle ? obstacle : "");
    text_printf(out, "site_saved_copies:%" PRIu64 "\r\nsite_saved_copies_bytes:%" PRIu64 "\r\n",
                s->copies.count, s->copies.bytes);
    text_printf(out, "site_saved_copy_last:%s\r\n", s->copies.last);
    halt_print(s, out);
}

void standby_status_publish(struct standby *s)
{
    struct site_view *view = NULL;
    struct text text = {0};
    info_print(s, &text);
    if (s->record.role != SITE_NONE && (view = calloc(1, sizeof(*view) + text.len + 1))) {
        memcpy(view->info, text.data, text.len);
        view->own_data = s->record.role == SITE_DEMOTED || s->record.role == SITE_ACTIVE;
        /* While neither site is active, a redirect would only lead back. */
        if (s->has_source && s->record.role != SITE_HALTED && !standby_hurries(s) &&
            s->source.record.role != SITE_DEMOTED)
            snprintf(view->active, sizeof(view->active), "%s:%u", s->source.address.host,
                     s->source.address.port);
    }
    free(text.data);
    if (view || s->record.role == SITE_NONE)
        view = atomic_exchange_explicit(&s->cluster.shared->site, view, memory_order_release);
    if (view)
        retire_nowait(s->cluster.retired, view);
}

void standby_status_print(const struct standby *s, struct text *out)
{
    static const char *const states[] = {"missing", "stale", "following", "sealed"};
    unsigned count = 0;
    info_print(s, out);
    for (unsigned first = 0; first < SLOTS && s->fenced; first++) {
        struct site_position at;
        if (!slots_have(s->slots, first))
            continue;
        unsigned last = first, end = site_slots_get(s->host.positions(s->host.arg), first, &at);
        while (last < end && slots_have(s->slots, last + 1))
            last++;
        text_try_printf(out,
                        "site_range%u:first=%u,last=%u,state=%s,replid=%s,offset=%" PRIu64 "\r\n",
                        count++, first, last, states[at.state], at.source.id, at.source.offset);
        first = last;
    }
}

void standby_siteinfo_print(const struct standby *s, struct text *out)
{
    struct site_position at = {0};
    char obstacle[SITE_ERROR_SIZE];
    bool unfit = standby_site_obstacle(s, SITE_UNSAVED | SITE_UNFIT, obstacle);
    unsigned slot = standby_slots_first(s->slots);
    if (slot < SLOTS)
        (void)site_slots_get(s->host.positions(s->host.arg), slot, &at);
    /* Without `feed`, a standby of 0.6.0 would ask for version 1 of feed_wire.h. */
    text_printf(out, "feed:2\r\ninherited:%" PRIu64 "\r\nrecord:", at.final_generation);
    site_record_encode(out, &s->site->record);
    text_printf(out, "\r\nstored:%d\r\nsettled:%d\r\ncurrent:%d\r\n", s->site->stored,
                s->site->settled, site_is_current(s->site) && !unfit);
    if (unfit)
        text_printf(out, "obstacle:%s\r\n", obstacle);
}
