/* Cache workloads as seeded streams of RESP requests whose replies are verified. A connection works
 * in turns: it sends one pipeline and reads all replies before it sends the next. Requests can
 * depend on earlier replies; cache-aside sends SET after a miss.
 *
 * No I/O and no clock. Owner: one thread. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#define WORKLOAD_PIPELINE_MAX 64
#define WORKLOAD_MESSAGE_MAX 16500 /* bytes of the longest request or reply */

struct workload;

struct workload_options {
    const char *name;
    uint32_t connections;
    uint32_t pipeline; /* requests per turn */
    uint32_t keys;     /* 0 selects the workload's default */
    bool cluster;      /* the keys of one request share a hash tag */
    uint64_t seed;
    /* A workload can be divided among `parts` generators with the same options, each with its own
     * connections. Together they act like one generator with all connections. 0: not divided. */
    uint32_t part, parts;
};

enum workload_phase {
    WORKLOAD_FILL, /* creates the data set or fills the cache, then ends */
    WORKLOAD_RUN,  /* never ends */
};

struct workload_counts {
    uint64_t replies;
    uint64_t hits, misses; /* of the keys that were read */
};

/* Returns the name of a cache workload, or NULL if index is past the last one. workload_new() also
 * accepts the workloads that load what lcores share: script, hot-get, hot-hget, hot-zscore,
 * hot-zrange, hot-incr, hot-set, hot-lpush, hot-zadd, hot-xadd, big-hash, big-hash-mixed, big-zset,
 * big-zset-mixed, publish and spublish. The last two require `parts`. */
const char *workload_name(unsigned index);

/* Starts in WORKLOAD_FILL. Returns NULL if the name is unknown, an option is out of range or memory
 * is exhausted. */
struct workload *workload_new(const struct workload_options *options);
void workload_free(struct workload *w);
/* Returns true if the workload is meant for a full cache: `maxmemory 128mb` with eviction. */
bool workload_evicts(const struct workload *w);
/* Returns true if the connection subscribes during the fill. In WORKLOAD_RUN it has no turns, and
 * workload_read() verifies its messages. */
bool workload_subscribes(const struct workload *w, uint32_t connection);
/* Call it while no replies are outstanding. */
void workload_set_phase(struct workload *w, enum workload_phase phase);

/* Writes a connection's next turn to a buffer of pipeline * WORKLOAD_MESSAGE_MAX bytes. The
 * connection must have no replies outstanding. Returns the length, or 0 if its fill is complete. */
size_t workload_write(struct workload *w, uint32_t connection, uint8_t *to);
/* Verifies the complete replies at the start of data and returns their length. The caller passes
 * the remainder again when more has arrived. After a wrong reply, workload_error() is set. */
size_t workload_read(struct workload *w, uint32_t connection, const uint8_t *data, size_t len);
uint32_t workload_outstanding(const struct workload *w, uint32_t connection);

/* Returns a description of the first wrong reply, or NULL. */
const char *workload_error(const struct workload *w);
struct workload_counts workload_counts(const struct workload *w);
