#include "migration_shell.h"
#include <endian.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "cluster_shell_private.h"
#include "export_mail.h"
#include "import_mail.h"
#include "links.h"
#include "peer_names.h"
#include "reserve.h"

#define REQUEST_WORDS 8 /* of ESTABLISH, before its ranges */
#define SLOT_TEXT_SIZE 8

struct migration_link {
    struct migration_link *next;
    struct cluster_shell *shell;
    uint64_t id;
    struct export_job *export; /* NULL: an import, or an export that could not start */
    struct import_link import;
    bool closed;         /* the export has had its last order */
    const char *failure; /* to report in the next round */
};

static struct migration_link *link_add(struct cluster_shell *s, uint64_t id)
{
    struct migration_link *link = must_calloc(1, sizeof(*link));
    *link = (struct migration_link){.next = s->migration.links, .shell = s, .id = id};
    s->migration.links = link;
    return link;
}

static struct migration_link *link_find(const struct cluster_shell *s, uint64_t id)
{
    struct migration_link *link = s->migration.links;
    while (link != NULL && link->id != id)
        link = link->next;
    return link;
}

static void link_remove(struct migration_link *link)
{
    struct migration_link **at = &link->shell->migration.links;
    while (*at != link)
        at = &(*at)->next;
    *at = link->next;
    if (link->export != NULL)
        export_job_free(link->export);
    free(link);
}

static void link_fail(struct migration_link *link, const char *failure)
{
    link->failure = failure;
    link->shell->migration.failed = true;
}

static void report(struct cluster_shell *s, const struct migration_event *migration)
{
    struct cluster_event event = {.kind = CLUSTER_EVENT_MIGRATION, .migration = *migration};
    if (!s->migration.stopped)
        cluster_shell_step(s, &event);
}

/* ---- exports ---- */

static void export_event_run(struct export_job *job, const struct export_event *e, void *control)
{
    static const enum migration_event_kind kinds[] = {
        [EXPORT_CONNECTED] = MIGRATION_CONNECTED, [EXPORT_REPLY] = MIGRATION_REPLY,
        [EXPORT_MESSAGE] = MIGRATION_MESSAGE,     [EXPORT_SNAPSHOT_SENT] = MIGRATION_SNAPSHOT_SENT,
        [EXPORT_PAUSED] = MIGRATION_PAUSED,       [EXPORT_FAILED] = MIGRATION_BROKEN,
    };
    struct migration_link *link = job->control_state;
    char word[64] = "(another command)";
    (void)control;
    if (e->kind == EXPORT_RELEASED) {
        link_remove(link);
        return;
    }
    struct migration_event event = {.kind = kinds[e->kind], .id = link->id, .text = e->text};
    if (e->kind == EXPORT_MESSAGE) {
        if (e->argc >= 3 && slice_equal_word(e->argv[0], "cluster") &&
            slice_equal_word(e->argv[1], "syncslots"))
            snprintf(word, sizeof(word), "%.*s", (int)e->argv[2].len,
                     (const char *)e->argv[2].data);
        event.text = word;
    }
    report(link->shell, &event);
}

static void export_connect(struct cluster_shell *s, const struct migration_order *order)
{
    struct migration_link *link = link_add(s, order->id);
    uint8_t address[LINK_ADDRESS_SIZE];
    if (!peer_names_address(order->text, address)) {
        link_fail(link, "Unable to connect to target node: it has no valid address");
        return;
    }
    struct export_job *job = link->export = export_job_new();
    if (job == NULL) {
        link_fail(link, "Out of memory on the source");
        return;
    }
    memcpy(job->address, address, sizeof(job->address));
    memcpy(job->slots, order->slots, sizeof(job->slots));
    for (size_t i = 0; i < count_of(job->slots); i++)
        job->slots[i] = le64toh(job->slots[i]);
    job->port = order->port;
    job->extended = order->fenced;
    job->control = s->control;
    job->control_run = export_event_run;
    job->control_state = link;
    s->host.export_start(s->host.arg, job);
}

/* Sends CLUSTER SYNCSLOTS with one or two words. */
static bool words_send(struct export_job *job, const char *word, const char *argument)
{
    const struct slice argv[] = {slice_str("CLUSTER"), slice_str("SYNCSLOTS"), slice_str(word),
                                 slice_str(argument != NULL ? argument : "")};
    return export_send(job, argv, argument != NULL ? 4 : 3);
}

static bool request_send(struct migration_link *link, const struct migration_order *order)
{
    /* Each number is the first slot of a range, or precedes the first slot of a gap. */
    struct request {
        struct slice argv[REQUEST_WORDS + SLOTS];
        char numbers[SLOTS][SLOT_TEXT_SIZE];
    } *r = malloc(sizeof(*r));
    const char *const words[REQUEST_WORDS] = {
        "CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", cluster_self_id(link->shell->cluster),
        "NAME",    order->text, "SLOTSRANGE"};
    if (r == NULL)
        return false;
    uint32_t count = 0;
    for (unsigned first, end = 0; (first = bus_slot_next(order->slots, end, true)) < SLOTS;) {
        end = bus_slot_next(order->slots, first, false);
        snprintf(r->numbers[count++], SLOT_TEXT_SIZE, "%u", (uint16_t)first);
        snprintf(r->numbers[count++], SLOT_TEXT_SIZE, "%u", (uint16_t)(end - 1));
    }
    for (uint32_t i = 0; i < REQUEST_WORDS + count; i++)
        r->argv[i] = slice_str(i < REQUEST_WORDS ? words[i] : r->numbers[i - REQUEST_WORDS]);
    bool sent = (!order->fenced || words_send(link->export, "CAPA", "slotwire")) &&
                (!order->no_evict || words_send(link->export, "CAPA", "noevict")) &&
                export_send(link->export, r->argv, REQUEST_WORDS + count);
    free(r);
    return sent;
}

static void export_close(struct migration_link *link)
{
    if (link->export == NULL) {
        link_remove(link);
    } else if (!link->closed) {
        link->closed = true;
        export_order(link->export, EXPORT_END);
    }
}

static void export_obey(struct migration_link *link, const struct migration_order *order)
{
    bool sent = true;
    if (order->kind == MIGRATION_CLOSE)
        export_close(link);
    else if (order->kind == MIGRATION_REQUEST)
        sent = request_send(link, order);
    else if (order->kind == MIGRATION_SEND)
        sent = words_send(link->export, order->text, NULL);
    else
        export_order(link->export, order->kind == MIGRATION_PAUSE ? EXPORT_PAUSE : EXPORT_SNAPSHOT);
    if (!sent)
        link_fail(link, "Out of memory on the source");
}

void migration_shell_progress(void *shell, uint64_t id, struct migration_progress *progress)
{
    const struct migration_link *link = link_find(shell, id);
    if (link == NULL || link->export == NULL)
        return;
    struct export_job *job = link->export;
    progress->remaining_bytes = atomic_load_explicit(&job->remaining_bytes, memory_order_relaxed);
    progress->sent_bytes = atomic_load_explicit(&job->sent_bytes, memory_order_relaxed);
    progress->sent_keys = atomic_load_explicit(&job->sent_keys, memory_order_relaxed);
    progress->sent_slots = atomic_load_explicit(&job->slots_done, memory_order_relaxed);
}

/* ---- imports ---- */

static void establish_report(struct cluster_shell *s, struct import_event *e, uint64_t id)
{
    link_add(s, id)->import = e->link;
    for (size_t i = 0; i < count_of(e->slots); i++)
        e->slots[i] = htole64(e->slots[i]);
    const struct migration_event event = {.kind = MIGRATION_ESTABLISH,
                                          .id = id,
                                          .source = e->source,
                                          .name = e->name,
                                          .slots = (const uint8_t *)e->slots,
                                          .fenced = e->ours};
    report(s, &event);
}

void cluster_shell_import(struct cluster_shell *s, struct import_event *e)
{
    struct migration_event event = {
        .id = e->link.id | MIGRATION_ID_IMPORT, .text = e->text, .offset = e->log_offset};
    if (e->kind == IMPORT_ESTABLISH) {
        establish_report(s, e, event.id);
    } else if (e->kind == IMPORT_MESSAGE || e->kind == IMPORT_BROKEN) {
        event.kind = e->kind == IMPORT_MESSAGE ? MIGRATION_MESSAGE : MIGRATION_BROKEN;
        report(s, &event);
    } else if (e->kind == IMPORT_ENDED) {
        struct migration_link *link = link_find(s, event.id);
        if (link != NULL)
            link_remove(link);
        event.kind = MIGRATION_ENDED;
        report(s, &event);
    }
    free(e);
}

static void import_obey(struct migration_link *link, const struct migration_order *order)
{
    static const enum import_order_kind kinds[] = {
        [MIGRATION_ACCEPT] = IMPORT_ACCEPT,   [MIGRATION_REFUSE] = IMPORT_REFUSE,
        [MIGRATION_SUCCEED] = IMPORT_SUCCEED, [MIGRATION_FAIL] = IMPORT_FAIL,
        [MIGRATION_SEND] = IMPORT_SEND,
    };
    import_order_post(&link->import, kinds[order->kind], order->text);
    if (order->kind == MIGRATION_REFUSE)
        link_remove(link);
}

/* ---- both ---- */

void migration_shell_order(struct cluster_shell *s, const struct migration_order *order)
{
    struct migration_link *link = link_find(s, order->id);
    if (order->kind == MIGRATION_DELETE)
        s->host.delete_migrated(s->host.arg, order->slot);
    else if (order->kind == MIGRATION_CONNECT)
        export_connect(s, order);
    else if (link != NULL && (order->id & MIGRATION_ID_IMPORT))
        import_obey(link, order);
    else if (link != NULL)
        export_obey(link, order);
}

void migration_shell_round(struct cluster_shell *s)
{
    while (s->migration.failed) {
        struct migration_link *link = s->migration.links;
        while (link != NULL && link->failure == NULL)
            link = link->next;
        s->migration.failed = link != NULL;
        if (link == NULL)
            return;
        const struct migration_event event = {
            .kind = MIGRATION_BROKEN, .id = link->id, .text = link->failure};
        link->failure = NULL;
        report(s, &event);
    }
}

/* A granted export's slots stay held by the last view. */
void migration_shell_stop(struct cluster_shell *s)
{
    s->migration.stopped = true;
    for (struct migration_link *link = s->migration.links; link != NULL; link = link->next)
        if (link->export != NULL)
            export_close(link);
}

void migration_shell_free(struct cluster_shell *s)
{
    while (s->migration.links != NULL)
        link_remove(s->migration.links);
}
