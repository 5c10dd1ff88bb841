/* MEMORY: what takes how much. */
#include "admin_ask.h"
#include "families.h"
#include "functions.h"
#include "in_place.h"
#include "info.h"
#include "script_store.h"
#include "string_value.h"

void cmd_memory_usage(struct call *c)
{
    int64_t samples = 5;
    for (uint32_t i = 3; i < c->argc; i += 2) {
        if (i + 1 == c->argc || !slice_equal_word(c->argv[i], "samples")) {
            reply_error(c->reply, REPLY_SYNTAX);
            return;
        }
        if (!string_parse_i64(c, c->argv[i + 1], &samples))
            return;
        if (samples < 0) {
            reply_error(c->reply, REPLY_SYNTAX);
            return;
        }
    }
    const struct entry *e = ks_find_open(c->ks, &c->keys[0], KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    if (!e) {
        reply_null(c->reply);
        return;
    }
    reply_i64(c->reply, (int64_t)ks_mem_usage(c->ks, e));
}

static void pair_i64(struct reply *r, const char *name, uint64_t value)
{
    reply_bulk_str(r, name);
    reply_i64(r, (int64_t)value);
}

static void pair_ratio(struct reply *r, const char *name, uint64_t a, uint64_t b)
{
    reply_bulk_str(r, name);
    reply_double(r, b ? (double)a / (double)b : 0);
}

#define INDEX_WORD_BYTES 8

/* What a key costs beside its entry. */
static void stats_db(struct reply *r, uint64_t keys)
{
    if (keys == 0)
        return;
    reply_bulk_str(r, "db.0");
    reply_map(r, 3);
    pair_i64(r, "overhead.hashtable.main", keys * INDEX_WORD_BYTES);
    pair_i64(r, "overhead.hashtable.expires", 0);
    pair_i64(r, "overhead.hashtable.slot-to-keys", 0);
}

#define STATS_FIELDS 31

void cmd_memory_stats(struct call *c)
{
    struct reply *r = c->reply;
    struct memory_view m;
    memory_view_read(c->worker, &m);
    uint64_t keys = ks_count(c->ks->shared);
    reply_map(r, STATS_FIELDS + (keys > 0));
    pair_i64(r, "peak.allocated", m.heap.peak);
    pair_i64(r, "total.allocated", m.heap.used);
    pair_i64(r, "startup.allocated", m.heap.startup);
    pair_i64(r, "replication.backlog", m.backlog);
    pair_i64(r, "clients.slaves", m.replicas);
    pair_i64(r, "clients.normal", m.clients);
    pair_i64(r, "cluster.links", m.cluster_links);
    pair_i64(r, "aof.buffer", 0);
    pair_i64(r, "lua.caches", script_store_size(c->worker->node->scripts).bytes);
    pair_i64(r, "functions.caches", functions_size(c->worker->node->persistence).bytes);
    stats_db(r, keys);
    pair_i64(r, "overhead.db.hashtable.lut", keys * INDEX_WORD_BYTES);
    /* The index grows one segment at a time, within a command: it never has two tables. */
    pair_i64(r, "overhead.db.hashtable.rehashing", 0);
    pair_i64(r, "overhead.total", m.overhead);
    pair_i64(r, "db.dict.rehashing.count", 0);
    pair_i64(r, "keys.count", keys);
    pair_i64(r, "keys.bytes-per-key", keys ? m.data / keys : 0);
    pair_i64(r, "dataset.bytes", m.data);
    pair_ratio(r, "dataset.percentage", 100 * m.data, m.heap.used - m.heap.startup);
    pair_ratio(r, "peak.percentage", 100 * m.heap.used, m.heap.peak);
    pair_i64(r, "allocator.allocated", m.heap.allocated);
    pair_i64(r, "allocator.active", m.heap.active);
    pair_i64(r, "allocator.resident", m.heap.resident);
    pair_i64(r, "allocator.muzzy", m.heap.muzzy);
    pair_ratio(r, "allocator-fragmentation.ratio", m.heap.active, m.heap.allocated);
    pair_i64(r, "allocator-fragmentation.bytes", m.heap.active - m.heap.allocated);
    pair_ratio(r, "allocator-rss.ratio", m.heap.resident, m.heap.active);
    pair_i64(r, "allocator-rss.bytes", m.heap.resident - m.heap.active);
    pair_ratio(r, "rss-overhead.ratio", m.heap.process_resident, m.heap.resident);
    pair_i64(r, "rss-overhead.bytes", m.heap.process_resident - m.heap.resident);
    pair_ratio(r, "fragmentation", m.heap.process_resident, m.heap.used);
    pair_i64(r, "fragmentation.bytes", m.heap.process_resident - m.heap.used);
}

#define DOCTOR_SMALL_BYTES (5u << 20)

void cmd_memory_doctor(struct call *c)
{
    struct memory_view m;
    struct text t = {0};
    memory_view_read(c->worker, &m);
    bool trouble = false;
    if (m.data < DOCTOR_SMALL_BYTES) {
        text_printf(&t, "The data set is too small for a memory analysis (less than 5 MB).\n");
        text_reply(&t, c->reply);
        return;
    }
    if (m.heap.peak > m.heap.used + m.heap.used / 2) {
        text_printf(&t, "Peak memory usage was more than 150%% of the current usage, and the "
                        "process may still hold that memory. MEMORY PURGE releases unused "
                        "memory.\n");
        trouble = true;
    }
    if (m.heap.active > m.heap.allocated + m.heap.allocated * 2 / 5) {
        text_printf(&t, "High fragmentation: more than 25%% of the allocator's active memory is "
                        "unused. %s\n",
                    c->worker->config->activedefrag
                        ? "Active defragmentation is enabled; see active_defrag_running in INFO."
                        : "CONFIG SET activedefrag yes reduces it.");
        trouble = true;
    }
    if (m.retired > m.data / 10) {
        text_printf(&t,
                    "Memory waiting to be freed exceeds 10%% of the data set: a slow reader is "
                    "delaying reclamation, or a large amount of data was just deleted.\n");
        trouble = true;
    }
    if (!trouble)
        text_printf(&t, "No memory problems detected.\n");
    text_reply(&t, c->reply);
}

void cmd_memory_purge(struct call *c)
{
    admin_ask(c, ADMIN_MEMORY_PURGE, NULL, 0);
}

void cmd_memory_malloc_stats(struct call *c)
{
    admin_ask(c, ADMIN_MALLOC_STATS, NULL, 0);
}

void cmd_memory_help(struct call *c)
{
    static const char *const lines[] = {
        "DOCTOR",
        "    Return a readable report of memory problems.",
        "MALLOC-STATS",
        "    Return the statistics of the memory allocator.",
        "PURGE",
        "    Release unused memory to the operating system.",
        "STATS",
        "    Return a breakdown of memory usage.",
        "USAGE <key> [SAMPLES <count>]",
        "    Return the bytes used by <key> and its value. The size of a nested value is",
        "    estimated from <count> elements (default: 5, 0: all).",
        NULL};
    command_reply_help(c, lines);
}
