/* INFO: which sections, in which order; a job, a section or a piece of one at a time. */
#include "info.h"
#include <stdlib.h>
#include "check.h"
#include "clock.h"
#include "cluster_view.h"
#include "families.h"
#include "job.h"
#include "reserve.h"

enum info_set { INFO_DEFAULT = 1, INFO_ALL = 2 };

/* Not a field of CLIENT INFO, because some client libraries reject unknown fields there. */
static void info_connection(const struct worker *w, struct text *t)
{
    text_printf(t, "connection_lcore:%u\r\n", (unsigned)w->id);
}

static const struct site_view *site_view_get(const struct node *node)
{
    return node->cluster ? atomic_load_explicit(&node->cluster->site, memory_order_acquire) : NULL;
}

static void info_site(const struct worker *w, struct text *t)
{
    const struct site_view *site = site_view_get(w->node);
    text_printf(t, "%s", site ? site->info : "");
}

static const struct info_section {
    const char *name, *title;
    void (*write)(const struct worker *w, struct text *t);
    bool (*write_some)(const struct worker *w, struct text *t, struct info_place *at);
    unsigned sets; /* enum info_set; 0: returned only if it is named */
} sections[] = {
    {"server", "Server", info_server, NULL, INFO_DEFAULT | INFO_ALL},
    {"clients", "Clients", info_clients, NULL, INFO_DEFAULT | INFO_ALL},
    {"memory", "Memory", info_memory, NULL, INFO_DEFAULT | INFO_ALL},
    {"persistence", "Persistence", info_persistence, NULL, INFO_DEFAULT | INFO_ALL},
    {"stats", "Stats", info_stats, NULL, INFO_DEFAULT | INFO_ALL},
    {"replication", "Replication", info_replication, NULL, INFO_DEFAULT | INFO_ALL},
    {"cpu", "CPU", info_cpu, NULL, INFO_DEFAULT | INFO_ALL},
    {"modules", "Modules", info_modules, NULL, INFO_DEFAULT | INFO_ALL},
    {"commandstats", "Commandstats", NULL, info_commandstats, INFO_ALL},
    {"errorstats", "Errorstats", NULL, info_errorstats, INFO_DEFAULT | INFO_ALL},
    {"latencystats", "Latencystats", NULL, info_latencystats, INFO_ALL},
    {"cluster", "Cluster", info_cluster, NULL, INFO_DEFAULT | INFO_ALL},
    {"site", "Site", info_site, NULL, INFO_DEFAULT | INFO_ALL},
    {"keyspace", "Keyspace", info_keyspace, NULL, INFO_DEFAULT | INFO_ALL},
    {"userstats", "Userstats", NULL, info_userstats, INFO_ALL},
    {"slotwire", "Slotwire", NULL, info_slotwire, INFO_DEFAULT | INFO_ALL},
    {"connection", "Connection", info_connection, NULL, 0},
};

struct info_job {
    struct job job;
    struct text text;
    uint32_t wanted; /* a bit per section that is still to be written */
    bool begun;      /* the first of them has its title */
    bool has_stats;
    struct info_place at;
};

static bool section_wanted(const struct call *c, const struct info_section *s)
{
    if (c->argc == 1)
        return s->sets & INFO_DEFAULT;
    for (uint32_t i = 1; i < c->argc; i++) {
        struct slice word = c->argv[i];
        if (slice_equal_word(word, s->name) ||
            (slice_equal_word(word, "everything") && s->sets != 0) ||
            (slice_equal_word(word, "default") && (s->sets & INFO_DEFAULT)) ||
            (slice_equal_word(word, "all") && (s->sets & INFO_ALL)))
            return true;
    }
    return false;
}

/* True: the section is complete. */
static bool section_write(struct info_job *i, const struct info_section *s)
{
    struct text *t = &i->text;
    if (s->write == info_site && !site_view_get(i->job.worker->node))
        return true;
    if (!i->begun)
        text_printf(t, "%s# %s\r\n", t->len > 0 ? "\r\n" : "", s->title);
    i->begun = true;
    i->at.has_stats = i->has_stats;
    if (s->write_some)
        return s->write_some(i->job.worker, t, &i->at);
    s->write(i->job.worker, t);
    return true;
}

static bool info_step(struct job *j)
{
    struct info_job *i = container_from(j, struct info_job, job);
    if (i->wanted) {
        if (!section_write(i, &sections[__builtin_ctz(i->wanted)]))
            return false;
        i->wanted &= i->wanted - 1;
        i->begun = false;
        info_place_free(&i->at);
    }
    if (i->wanted)
        return false;
    text_reply(&i->text, j->reply);
    return true;
}

void info_write_everything(struct node *node, uint64_t now_us, struct text *t)
{
    struct worker reader = {.node = node,
                            .config = config_get(),
                            .now_us = now_us,
                            .now_ms = clock_wall_ms(),
                            .ks = node->workers[0]->ks,
                            .exec = node->workers[0]->exec};
    struct info_job i = {.job.worker = &reader, .text = *t, .has_stats = true};
    for (unsigned s = 0; s < count_of(sections); s++) {
        if (sections[s].write_some == info_userstats && reader.config->metrics_hide_users)
            continue;
        while (sections[s].sets != 0 && !section_write(&i, &sections[s]))
            continue;
        i.begun = false;
        info_place_free(&i.at);
    }
    *t = i.text;
}

static void info_free(struct job *j)
{
    struct info_job *i = container_from(j, struct info_job, job);
    info_place_free(&i->at);
    free(i->text.data);
    free(i);
}

#define SECTION_BYTES_TYPICAL 640

void cmd_info(struct call *c)
{
    struct info_job *i = must_calloc(1, sizeof(*i));
    for (unsigned s = 0; s < count_of(sections); s++) {
        bool wanted = section_wanted(c, &sections[s]);
        i->wanted |= (uint32_t)wanted << s;
        i->has_stats |= wanted && sections[s].write == info_stats;
    }
    /* A line that does not fit is formatted three times. */
    text_grow(&i->text, SECTION_BYTES_TYPICAL * (size_t)__builtin_popcount(i->wanted), false);
    i->job.step = info_step;
    i->job.free = info_free;
    job_start(c, &i->job);
}
