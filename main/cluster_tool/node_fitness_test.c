#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include "node_fitness.h"

#define BYTES 6400

enum { EVICTION = 1, MISMATCH = 2 };
enum { MEMBER = 1, REPLICA = 2, PRIMARY = 4, RECEIVER = 8, FOLLOWER = 16 };
enum { HOLDING = REPLICA | PRIMARY | RECEIVER | FOLLOWER, ALL = MEMBER | HOLDING };

#define CACHE(limit) {.maxmemory = (limit), .eviction = EVICTS_ALL_KEYS}
#define FILLED_CACHE(limit, used) \
    {.maxmemory = (limit), .used_bytes = (used), .eviction = EVICTS_ALL_KEYS}
#define WITH(setting, value) {.has_settings = true, .settings[SETTING_##setting] = (value)}

static const struct {
    struct node_profile node, model;
    unsigned waivers, unfit_for;
    const char *cause;
} cases[] = {
    {{.maxmemory = BYTES}, {0}, 0, 0, ""},
    {{.maxmemory = BYTES - 1}, {0}, MISMATCH, HOLDING, "exceed its maxmemory"},
    {{.maxmemory = BYTES - 1}, {0}, EVICTION, HOLDING & ~RECEIVER, "exceed its maxmemory"},
    {CACHE(BYTES - 1), CACHE(BYTES), 0, HOLDING, "--allow-eviction"},
    {CACHE(BYTES - 1), CACHE(BYTES), EVICTION, 0, ""},
    {CACHE(BYTES - 1), CACHE(BYTES - 1), 0, RECEIVER, "exceed its maxmemory"},
    {CACHE(BYTES), CACHE(0), 0, RECEIVER, "exceed its maxmemory"},
    {FILLED_CACHE(2 * BYTES, 3 * BYTES), CACHE(2 * BYTES), 0, PRIMARY, "exceed its maxmemory"},
    {FILLED_CACHE(BYTES, BYTES + 100), CACHE(BYTES), 0, RECEIVER, "exceed its maxmemory"},
    {{.machine_memory = BYTES - 1}, {0}, EVICTION | MISMATCH, HOLDING, "machine's memory"},
    {CACHE(2 * BYTES), {.eviction = EVICTS_VOLATILE_KEYS}, 0, HOLDING, "maxmemory-policy"},
    {CACHE(2 * BYTES), {0}, EVICTION, 0, ""},
    {CACHE(0), {0}, 0, 0, ""},
    {{.has_twin = true}, {0}, EVICTION | MISMATCH, ALL, "its ID"},
    {{.cannot_replicate = true}, {0}, EVICTION | MISMATCH, ALL & ~RECEIVER, "cannot replicate"},
    {{.has_own_library = true}, {0}, EVICTION, REPLICA, "function library"},
    {WITH(DATABASES, 1), WITH(DATABASES, 4), EVICTION, HOLDING, "cluster-databases 1, but b has 4"},
    {WITH(DATABASES, 1), WITH(DATABASES, 4), MISMATCH, 0, ""},
    {WITH(DATABASES, 4), WITH(DATABASES, 1), 0, 0, ""},
    {{0}, WITH(DATABASES, 4), 0, 0, ""},
    {WITH(BULK_LEN, 1), WITH(BULK_LEN, 2), 0, PRIMARY | RECEIVER, "proto-max-bulk-len"},
    {WITH(SYNC_REPLICATION, 0), WITH(SYNC_REPLICATION, 1), 0, REPLICA | RECEIVER,
     "sync-replication no"},
    {WITH(SYNC_REPLICATION, SYNC_SETTING_AUTO), WITH(SYNC_REPLICATION, SYNC_SETTING_YES), 0,
     REPLICA | RECEIVER, "sync-replication auto, but b has yes"},
    {WITH(SYNC_REPLICATION, SYNC_SETTING_NO), WITH(SYNC_REPLICATION, SYNC_SETTING_AUTO), 0, 0, ""},
    {WITH(SYNC_REPLICATION, SYNC_SETTING_YES), WITH(SYNC_REPLICATION, SYNC_SETTING_AUTO), 0, 0, ""},
    {WITH(APPENDONLY, 0), WITH(APPENDONLY, 1), 0, PRIMARY | RECEIVER, "appendonly no"},
    {WITH(NODE_TIMEOUT, 2), WITH(NODE_TIMEOUT, 1), 0, RECEIVER, "cluster-node-timeout"},
    {WITH(TLS_CLUSTER, 1), WITH(TLS_CLUSTER, 0), 0, MEMBER, "tls-cluster yes"},
};

static void each_fault_excludes_its_parts(void **state)
{
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        for (enum part part = PART_MEMBER; part <= PART_RECEIVER_REPLICA; part++) {
            struct waivers waivers = {cases[i].waivers & EVICTION, cases[i].waivers & MISMATCH};
            struct candidacy c = {part, &cases[i].node, &cases[i].model, BYTES, waivers};
            bool is_unfit = fitness_fault(&c) != FAULT_NONE;
            struct text text = {0};
            fitness_explain(&c, "a", "b", &text);
            if (is_unfit != (cases[i].unfit_for >> part & 1) ||
                (is_unfit && !strstr(text.data, cases[i].cause)))
                fail_msg("case %zu, part %d: %s", i, part, text.data);
            free(text.data);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_fault_excludes_its_parts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
