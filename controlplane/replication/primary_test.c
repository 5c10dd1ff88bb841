/* Golden traces in virtual time: what happens at which second, and what is answered. */
#include "primary.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>
#include "check.h"

struct trace {
    struct primary primary;
    struct repl_ids ids;
    struct rng rng;
    struct primary_log log;
    struct primary_actions actions;
    char told[4096];
};

static void trace_begin(struct trace *t)
{
    memset(t, 0, sizeof(*t));
    rng_seed(&t->rng, 42);
    repl_ids_renew(&t->ids, &t->rng);
    primary_init(&t->primary, &t->ids, &t->rng);
    t->primary.config =
        (struct primary_config){.diskless = true, .delay_s = 5, .backlog_ttl_s = 60};
}

/* The actions in words: "snapshot", "full 0@100", "continue 1@50", "drop 2", "log-off". */
static const char *step(struct trace *t, double at_s, struct primary_event event)
{
    static const char *const names[] = {"continue", "full",    "snapshot", "complete",
                                        "drop",     "log-off", "dual"};
    size_t len = 0;
    event.now_us = (uint64_t)(at_s * 1e6) + 1000000;
    event.log = t->log;
    primary_step(&t->primary, &event, &t->actions);
    t->told[0] = '\0';
    for (unsigned i = 0; i < t->actions.count; i++) {
        const struct primary_action *a = &t->actions.list[i];
        len += (size_t)snprintf(t->told + len, sizeof(t->told) - len, "%s%s%s", i > 0 ? ", " : "",
                                names[a->kind], a->file ? " file" : "");
        if (a->place != REPL_PLACE_NONE)
            len += (size_t)snprintf(t->told + len, sizeof(t->told) - len, " %u", a->place);
        if (a->kind == PRIMARY_CONTINUE || a->kind == PRIMARY_FULL)
            len += (size_t)snprintf(t->told + len, sizeof(t->told) - len, "@%llu",
                                    (unsigned long long)a->offset);
        assert_true(len < sizeof(t->told));
    }
    return t->told;
}

static struct primary_event sync_of(unsigned place, const char *id, int64_t offset, bool eof)
{
    struct primary_event e = {.kind = PRIMARY_EVENT_SYNC, .place = place};
    snprintf(e.sync.id, sizeof(e.sync.id), "%s", id);
    e.sync.offset = offset;
    e.sync.eof = eof;
    return e;
}

static const struct primary_event tick = {.kind = PRIMARY_EVENT_TICK};
static const struct primary_event complete = {.kind = PRIMARY_EVENT_COMPLETE};
static const struct primary_event failed = {.kind = PRIMARY_EVENT_FAILED};

static struct primary_event cut(uint64_t offset)
{
    return (struct primary_event){.kind = PRIMARY_EVENT_CUT, .offset = offset};
}

static struct primary_event taken(unsigned place)
{
    return (struct primary_event){.kind = PRIMARY_EVENT_TAKEN, .place = place};
}

static struct primary_event gone(unsigned place)
{
    return (struct primary_event){.kind = PRIMARY_EVENT_GONE, .place = place};
}

/* Two replicas share a diskless snapshot; one that comes after the cut gets the next. */
static void test_diskless(void **state)
{
    struct trace t;
    trace_begin(&t);
    const struct repl_ids at_start = t.ids;
    assert_string_equal(step(&t, 0, sync_of(0, "", -1, true)), "");
    assert_string_equal(step(&t, 3, sync_of(1, "", -1, true)), "");
    assert_string_equal(step(&t, 4.9, tick), "");
    assert_string_equal(t.ids.replid, at_start.replid);
    assert_string_equal(step(&t, 5, tick), "snapshot");
    assert_string_not_equal(t.ids.replid, at_start.replid); /* the log begins here */
    t.log = (struct primary_log){.on = true, .start = 0, .end = 0};
    assert_string_equal(step(&t, 5.1, cut(0)), "full 0@0, full 1@0");
    t.log.end = 900;
    assert_string_equal(step(&t, 6, sync_of(2, "", -1, true)), "");
    assert_string_equal(step(&t, 30, tick), "");
    assert_string_equal(step(&t, 31, complete), "complete 0, complete 1, snapshot");
    assert_string_equal(step(&t, 31, taken(0)), "");
    assert_string_equal(step(&t, 31.1, cut(900)), "full 2@900");
    assert_string_equal(step(&t, 32, complete), "complete 2");
    assert_int_equal(t.primary.sync_full, 3);
    assert_int_equal(t.primary.sync_partial_err, 0);
}

/* Valkey replicas and other replicas get separate snapshots, in the order in which they asked. */
static void test_formats(void **state)
{
    for (unsigned diskless = 0; diskless < 2; diskless++) {
        struct trace t;
        trace_begin(&t);
        t.primary.config.diskless = diskless;
        t.primary.config.delay_s = 0;
        struct primary_event valkey = sync_of(0, "", -1, true);
        valkey.sync.valkey = true;
        assert_string_equal(step(&t, 0, valkey), diskless ? "snapshot" : "snapshot file");
        assert_int_equal(t.actions.list[0].format, PRIMARY_RDB_VALKEY);
        t.log.on = true;
        assert_string_equal(step(&t, 1, sync_of(2, "", -1, true)), "");
        assert_string_equal(step(&t, 2, cut(0)), diskless ? "full 0@0" : "full file 0@0");
        assert_string_equal(step(&t, 3, sync_of(3, "", -1, true)), "");
        valkey.place = 1;
        assert_string_equal(step(&t, 4, valkey), diskless ? "" : "full file 1@0");
        step(&t, 5, complete);
        assert_int_equal(t.actions.list[t.actions.count - 1].kind, PRIMARY_SNAPSHOT);
        assert_int_equal(t.actions.list[t.actions.count - 1].format, PRIMARY_RDB);
        assert_string_equal(step(&t, 6, cut(0)),
                            diskless ? "full 2@0, full 3@0" : "full file 2@0, full file 3@0");
    }
}

/* After a failure that the replicas have seen, their snapshot starts without the usual pause. */
static void test_by_slot(void **state)
{
    struct trace t;
    trace_begin(&t);
    t.primary.config.delay_s = 0;
    struct primary_event by_slot = sync_of(0, "", -1, true);
    const struct primary_event failure = {.kind = PRIMARY_EVENT_FAILED};
    by_slot.sync.by_slot = true;
    assert_string_equal(step(&t, 0, by_slot), "snapshot");
    assert_int_equal(t.actions.list[0].format, PRIMARY_BY_SLOT);
    assert_string_equal(step(&t, 1, failure), "");
    assert_string_equal(step(&t, 2, tick), "snapshot"); /* it had not started, so it cost nothing */
    assert_string_equal(step(&t, 2, failure), "");
    assert_string_equal(step(&t, 7, sync_of(1, "", -1, true)), "snapshot");
    assert_string_equal(step(&t, 7, cut(0)), "full 0@0");
    assert_string_equal(step(&t, 8, failure), "drop 0, snapshot");
    assert_int_equal(t.actions.list[1].format, PRIMARY_RDB);

    trace_begin(&t);
    t.primary.config.diskless = false;
    assert_string_equal(step(&t, 0, by_slot), "snapshot file");
    assert_int_equal(t.actions.list[0].format, PRIMARY_RDB);
}

/* repl-diskless-sync-max-replicas: that many need not wait. */
static void test_enough(void **state)
{
    struct trace t;
    trace_begin(&t);
    t.primary.config.replicas_max = 2;
    assert_string_equal(step(&t, 0, sync_of(0, "", -1, true)), "");
    assert_string_equal(step(&t, 1, sync_of(1, "", -1, true)), "snapshot");
}

/* By way of a file: at once, and joined as long as the log has what follows the cut. */
static void test_file(void **state)
{
    struct trace t;
    trace_begin(&t);
    assert_string_equal(step(&t, 0, sync_of(0, "", -1, false)), "snapshot file");
    t.log = (struct primary_log){.on = true, .start = 100, .end = 100};
    assert_string_equal(step(&t, 0, cut(100)), "full file 0@100");
    t.log.end = 5000;
    assert_string_equal(step(&t, 1, sync_of(1, "", -1, false)), "full file 1@100");
    t.log.start = 101;
    assert_string_equal(step(&t, 2, sync_of(2, "", -1, false)), "");
    assert_string_equal(step(&t, 3, complete), "complete 0, complete 1, snapshot file");
}

/* The new log may have the snapshot's offset too. */
static void test_no_replica_gets_a_snapshot_of_an_earlier_history(void **state)
{
    struct trace t;
    trace_begin(&t);
    t.log = (struct primary_log){.on = true, .start = 100, .end = 100};
    assert_string_equal(step(&t, 0, sync_of(0, "", -1, false)), "snapshot file");
    primary_history_changed(&t.primary);
    assert_string_equal(step(&t, 0, gone(0)), "");
    assert_string_equal(step(&t, 1, sync_of(0, "", -1, false)), "");
    assert_string_equal(step(&t, 1, cut(100)), "");
    assert_string_equal(step(&t, 2, sync_of(1, "", -1, false)), "");
    assert_string_equal(step(&t, 3, complete), "snapshot file");
    assert_string_equal(step(&t, 3, cut(100)), "full file 0@100, full file 1@100");
}

/* Two that take their time hold up nobody. With a third one too much would be kept. */
static void test_slow(void **state)
{
    struct trace t;
    trace_begin(&t);
    t.log = (struct primary_log){.on = true, .start = 0, .end = 0};
    for (unsigned i = 0; i < 3; i++)
        step(&t, 0, sync_of(i, "", -1, true));
    assert_string_equal(step(&t, 5, tick), "snapshot");
    step(&t, 5, cut(0));
    assert_string_equal(step(&t, 6, complete), "complete 0, complete 1, complete 2");
    assert_string_equal(step(&t, 6, sync_of(3, "", -1, true)), "");
    assert_string_equal(step(&t, 60, tick), "");
    assert_string_equal(step(&t, 61, taken(1)), "snapshot");
    assert_string_equal(step(&t, 61, cut(0)), "full 3@0");
    assert_string_equal(step(&t, 62, complete), "complete 3");
    assert_string_equal(step(&t, 62, sync_of(4, "", -1, false)), "");
    assert_string_equal(step(&t, 63, gone(0)), "snapshot file");
}

static void test_partial(void **state)
{
    struct trace t;
    trace_begin(&t);
    t.log = (struct primary_log){.on = true, .start = 100, .end = 200};
    assert_string_equal(step(&t, 0, sync_of(0, t.ids.replid, 101, true)), "continue 0@100");
    assert_string_equal(step(&t, 0, sync_of(1, t.ids.replid, 201, true)), "continue 1@200");
    assert_int_equal(t.primary.sync_partial_ok, 2);
    static const int64_t outside[] = {INT64_MIN, -1, 0, 1, 100, 202, INT64_MAX};
    for (unsigned i = 0; i < count_of(outside); i++)
        assert_string_equal(step(&t, 0, sync_of(2 + i, t.ids.replid, outside[i], true)), "");
    assert_int_equal(t.primary.sync_partial_err, count_of(outside));
    uint64_t others = t.primary.sync_other_history;
    assert_int_equal(t.primary.sync_behind_backlog + others, count_of(outside));
    assert_string_equal(step(&t, 0, sync_of(20, REPL_ID_NONE, 150, true)), "");
    assert_int_equal(t.primary.sync_other_history, others + 1);
    t.log.on = false;
    assert_string_equal(step(&t, 0, sync_of(21, t.ids.replid, 150, true)), "");
}

/* Replicas of the old primary go on with the promoted one, up to where both are the same. */
static void test_promoted(void **state)
{
    struct trace t;
    trace_begin(&t);
    const struct repl_ids old = t.ids;
    t.log = (struct primary_log){.on = true, .start = 100, .end = 500};
    repl_ids_shift(&t.ids, &t.rng, 200);
    assert_string_equal(step(&t, 0, sync_of(0, old.replid, 201, true)), "continue 0@200");
    assert_string_equal(step(&t, 0, sync_of(1, old.replid, 202, true)), "");
}

/* Who has part of a snapshot that failed begins anew, and the next one is not taken at once. */
static void test_failure(void **state)
{
    struct trace t;
    trace_begin(&t);
    t.primary.config.delay_s = 0;
    assert_string_equal(step(&t, 0, sync_of(0, "", -1, true)), "snapshot");
    assert_string_equal(step(&t, 0, cut(7)), "full 0@7");
    assert_string_equal(step(&t, 1, sync_of(1, "", -1, true)), "");
    assert_string_equal(step(&t, 2, failed), "drop 0");
    assert_string_equal(step(&t, 2, gone(0)), "");
    assert_string_equal(step(&t, 6, tick), "");
    assert_string_equal(step(&t, 7, tick), "snapshot");
    assert_string_equal(step(&t, 8, failed), ""); /* it could not even begin */
    assert_string_equal(step(&t, 13, tick), "snapshot");
}

/* The log ends once nobody was there for repl-backlog-ttl, and with it the history. */
static void test_ttl(void **state)
{
    struct trace t;
    trace_begin(&t);
    t.log = (struct primary_log){.on = true, .start = 0, .end = 10};
    assert_string_equal(step(&t, 0, sync_of(0, t.ids.replid, 1, true)), "continue 0@0");
    assert_string_equal(step(&t, 100, tick), "");
    assert_string_equal(step(&t, 100, gone(0)), "");
    assert_string_equal(step(&t, 160, tick), "");
    const struct repl_ids before = t.ids;
    assert_string_equal(step(&t, 161, tick), "log-off");
    assert_string_not_equal(t.ids.replid, before.replid);
    t.log.on = false;
    assert_string_equal(step(&t, 300, tick), "");
    t.log.on = true; /* by a slot migration */
    assert_string_equal(step(&t, 400, tick), "");
    assert_string_equal(step(&t, 461, tick), "log-off");
    t.log.exporting = true; /* for longer than the TTL */
    assert_string_equal(step(&t, 470, tick), "");
    assert_string_equal(step(&t, 600, tick), "");
    t.log.exporting = false;
    assert_string_equal(step(&t, 660, tick), "");
    assert_string_equal(step(&t, 661, tick), "log-off");
}

static void test_places(void **state)
{
    struct trace t;
    trace_begin(&t);
    for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
        assert_int_equal(primary_place_find(&t.primary), i);
        step(&t, 0, sync_of(i, "", -1, true));
    }
    assert_int_equal(primary_place_find(&t.primary), REPL_PLACE_NONE);
    step(&t, 5, tick);
    step(&t, 5, cut(0));
    assert_int_equal(t.actions.count, REPL_REPLICAS_MAX);
    step(&t, 5, gone(77));
    assert_int_equal(primary_place_find(&t.primary), 77);
}

static void test_dual_channel(void **state)
{
    struct trace t;
    trace_begin(&t);
    t.log = (struct primary_log){.on = true, .start = 100, .end = 200};
    struct primary_event e = sync_of(0, t.ids.replid, 51, true);
    e.sync.dual = true;
    assert_string_equal(step(&t, 0, e), "dual 0");
    assert_string_equal(step(&t, 0, gone(0)), "");
    assert_string_equal(step(&t, 9, tick), "");
    e.sync.kept = true;
    assert_string_equal(step(&t, 9, e), "continue 0@50");
    assert_string_equal(step(&t, 9, gone(0)), "");
    e.sync.kept = false;
    e.sync.by_slot = true;
    assert_string_equal(step(&t, 9, e), "");
    assert_string_equal(step(&t, 9, gone(0)), "");
    e.sync.by_slot = t.primary.config.diskless = false;
    assert_string_equal(step(&t, 9, e), "snapshot file");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_diskless),
        cmocka_unit_test(test_formats),
        cmocka_unit_test(test_diskless),
        cmocka_unit_test(test_by_slot),
        cmocka_unit_test(test_enough),
        cmocka_unit_test(test_file),
        cmocka_unit_test(test_partial),
        cmocka_unit_test(test_slow),
        cmocka_unit_test(test_promoted),
        cmocka_unit_test(test_failure),
        cmocka_unit_test(test_ttl),
        cmocka_unit_test(test_places),
        cmocka_unit_test(test_dual_channel),
        cmocka_unit_test(test_no_replica_gets_a_snapshot_of_an_earlier_history),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
