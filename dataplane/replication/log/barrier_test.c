/* Lcores write, expire and work under claims, each on a thread of its own; in a barrier and while a
 * pause is held nothing changes, and afterwards everybody goes on. Run under ThreadSanitizer, too.
 */
#include "barrier.h"
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>
#include "check.h"
#include "claim.h"
#include "qsbr.h"
#include "repl_log.h"

#define LCORES 3
#define KEYS 64
#define ROUNDS 200 /* barriers and pauses */
#define PAUSE_LOOPS 20

struct bench {
    struct node node;
    struct keyspace *keyspace;
    _Atomic(uint32_t) still;  /* barriers and pauses in force */
    _Atomic(uint32_t) rounds; /* asked for so far */
    _Atomic(uint32_t) ended;
    _Atomic(uint64_t) changes;
    _Atomic(uint32_t) sides; /* as the role or the log: changes in barriers only */
    pthread_barrier_t meet;
};

struct lcore {
    struct worker worker;
    struct bench *bench;
    pthread_t thread;
    struct write_barrier *pause;
    uint32_t pause_loops;
    uint64_t changes_seen;
    bool asked; /* a barrier or a pause is under way */
    struct claim *claim;
    _Atomic(bool) claim_granted;
    uint32_t claim_loops;
};

static void changes(struct bench *b)
{
    CHECK(atomic_load(&b->still) == 0);
    atomic_fetch_add(&b->changes, 1);
}

static void on_delete(void *arg, const struct key *key, int why)
{
    changes(((struct lcore *)arg)->bench);
}

static struct key key_random(struct rng *rng, char name[16])
{
    int len = snprintf(name, 16, "key:%u", (unsigned)(rng_next(rng) % KEYS));
    return key_of(slice_from(name, (size_t)len));
}

static void put(struct lcore *l, const struct key *key)
{
    struct ks *ks = l->worker.ks;
    int64_t expiry_ms = rng_next(&l->worker.rng) % 2 ? ks->now_ms + 2 : EXPIRY_NONE;
    struct entry *e = ks_entry_string(ks, key, slice_str("value"), expiry_ms);
    CHECK(e);
    changes(l->bench);
    ks_put(ks, key, e);
}

static void write_shortly(struct lcore *l)
{
    char name[16];
    struct ks *ks = l->worker.ks;
    struct key key = key_random(&l->worker.rng, name);
    uint32_t side = atomic_load(&l->bench->sides);
    if (rng_next(&l->worker.rng) % 4 == 0)
        sched_yield(); /* others have the CPU for a while */
    if (!ks_lock(ks, key.slot) || ks_claim_allows(ks, &key, true)) {
        CHECK(atomic_load(&l->bench->sides) == side);
        put(l, &key);
    }
    ks_unlock(ks, key.slot);
    (void)ks_get(ks, &key, 0);
}

static void claim_granted(void *arg)
{
    atomic_store_explicit(&((struct lcore *)arg)->claim_granted, true, memory_order_release);
}

/* Holds a claim for some loops and writes in each. */
static void write_in_pieces(struct lcore *l)
{
    char name[16];
    struct ks *ks = l->worker.ks;
    if (!l->claim) {
        struct key key = key_random(&l->worker.rng, name);
        l->claim = claim_new(1);
        claim_add_slot(l->claim, key.slot, true);
        l->claim_loops = 0;
        atomic_store(&l->claim_granted, false);
        if (ks_claim(ks, l->claim, claim_granted, l))
            claim_granted(l);
        return;
    }
    if (!atomic_load_explicit(&l->claim_granted, memory_order_acquire))
        return;
    changes(l->bench);
    if (++l->claim_loops < 5)
        return;
    ks_claim_release(ks, l->claim);
    claim_free(l->claim);
    l->claim = NULL;
}

static void in_barrier(void *arg, uint64_t log_end)
{
    struct lcore *l = arg;
    struct bench *b = l->bench;
    atomic_fetch_add(&b->still, 1);
    uint64_t before = atomic_load(&b->changes);
    for (int i = 0; i < 100; i++)
        CHECK(atomic_load(&b->changes) == before);
    atomic_fetch_add(&b->sides, 1);
    atomic_fetch_sub(&b->still, 1);
    atomic_fetch_add(&b->ended, 1);
    l->asked = false;
}

static void on_held(void *arg, uint64_t log_end)
{
    struct lcore *l = arg;
    atomic_fetch_add(&l->bench->still, 1);
    atomic_fetch_add(&l->bench->sides, 1);
    l->changes_seen = atomic_load(&l->bench->changes);
    l->pause_loops = PAUSE_LOOPS;
}

static void pause_follow(struct lcore *l)
{
    struct bench *b = l->bench;
    if (l->pause_loops == 0 || --l->pause_loops > 0)
        return;
    CHECK(atomic_load(&b->changes) == l->changes_seen);
    atomic_fetch_sub(&b->still, 1);
    write_barrier_end(l->pause);
    atomic_fetch_add(&b->ended, 1);
    l->asked = false;
}

static void never(void *arg, uint64_t log_end)
{
    CHECK(!"a pause that was ended before is held");
}

static void ask(struct lcore *l)
{
    if (l->asked || rng_next(&l->worker.rng) % 8 ||
        atomic_fetch_add(&l->bench->rounds, 1) >= ROUNDS)
        return;
    l->asked = true;
    if (rng_next(&l->worker.rng) % 2)
        write_barrier(&l->worker, in_barrier, l);
    else
        l->pause = write_barrier_begin(&l->worker, on_held, l);
    if (rng_next(&l->worker.rng) % 8 == 0)
        write_barrier_end(write_barrier_begin(&l->worker, never, NULL));
}

static void loop(struct lcore *l)
{
    mailbox_run(&l->worker.mailbox, &l->worker, 16);
    l->worker.ks->now_ms++;
    write_shortly(l);
    write_in_pieces(l);
    pause_follow(l);
    ks_reclaim(l->worker.ks, false, 100);
    qsbr_quiescent();
}

static void meet(struct bench *b)
{
    qsbr_offline();
    pthread_barrier_wait(&b->meet);
    qsbr_online();
}

static void *lcore_main(void *arg)
{
    struct lcore *l = arg;
    struct bench *b = l->bench;
    qsbr_register();
    metrics_attach((int)l->worker.id);
    l->worker.ks = ks_new(b->keyspace, l->worker.id, l->worker.id + 1);
    l->worker.ks->master = true;
    l->worker.ks->now_ms = 1000;
    l->worker.ks->on_delete = on_delete;
    l->worker.ks->hook_arg = l;
    meet(b);
    while (atomic_load(&b->ended) < ROUNDS || l->claim) {
        ask(l);
        loop(l);
    }
    /* Pauses that were ended before they were held: by three mails. */
    for (int i = 0; i < 4; i++) {
        meet(b);
        while (mailbox_run(&l->worker.mailbox, &l->worker, 16) > 0)
            continue;
    }
    meet(b);
    ks_free(l->worker.ks);
    qsbr_unregister();
    return NULL;
}

static void test_nothing_changes_behind_the_barrier(void **state)
{
    static struct bench b;
    static struct lcore lcores[LCORES];
    config_publish(config_new());
    b.keyspace = keyspace_new((const struct object_ops *const[OBJ_TYPES]){0}, 1);
    b.node.lcore_count = LCORES;
    b.node.repl_log = repl_log_new(b.keyspace);
    assert_non_null(b.node.repl_log);
    pthread_barrier_init(&b.meet, NULL, LCORES);
    for (unsigned i = 0; i < LCORES; i++) {
        struct worker *w = &lcores[i].worker;
        w->id = i;
        w->node = &b.node;
        rng_seed(&w->rng, i + 1);
        assert_true(mailbox_init(&w->mailbox));
        b.node.workers[i] = w;
        lcores[i].bench = &b;
    }
    for (unsigned i = 0; i < LCORES; i++)
        assert_int_equal(pthread_create(&lcores[i].thread, NULL, lcore_main, &lcores[i]), 0);
    for (unsigned i = 0; i < LCORES; i++)
        pthread_join(lcores[i].thread, NULL);
    assert_true(atomic_load(&b.changes) > 0);
    ks_claims_validate(b.keyspace);
    for (unsigned i = 0; i < LCORES; i++)
        mailbox_fini(&lcores[i].worker.mailbox);
    repl_log_free(b.node.repl_log);
    keyspace_free(b.keyspace);
    config_unpublish();
}

static void on_reached(void *arg, uint64_t log_end)
{
    *(bool *)arg = true;
}

static void mails_run(struct worker *w)
{
    for (int i = 0; i < 8; i++)
        (void)mailbox_run(&w->mailbox, w, 1);
}

/* Publishers keep opening bundles, so there may be no instant at which all are merged. */
static void test_later_bundles_do_not_delay_it(void **state)
{
    static struct node node;
    static struct worker w;
    bool reached = false;
    config_publish(config_new());
    qsbr_register();
    struct keyspace *keyspace = keyspace_new((const struct object_ops *const[OBJ_TYPES]){0}, 1);
    struct repl_log *log = node.repl_log = repl_log_new(keyspace);
    node.lcore_count = 1;
    node.workers[0] = &w;
    w.node = &node;
    w.ks = ks_new(keyspace, 0, 1);
    assert_true(mailbox_init(&w.mailbox));

    uint64_t earlier = repl_log_take(log);
    write_barrier(&w, on_reached, &reached);
    mails_run(&w);
    assert_false(reached);
    uint64_t later = repl_log_take(log);
    repl_log_submit_gap(log, earlier, 0);
    mails_run(&w);
    assert_true(reached);

    repl_log_submit_gap(log, later, 0);
    mailbox_fini(&w.mailbox);
    ks_free(w.ks);
    qsbr_unregister();
    repl_log_free(log);
    keyspace_free(keyspace);
    config_unpublish();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nothing_changes_behind_the_barrier),
        cmocka_unit_test(test_later_bundles_do_not_delay_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
