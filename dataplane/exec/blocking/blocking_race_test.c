/* A thread per lcore, with clients that push to queues and clients that wait for them, on all of
 * them at once: nothing is lost, nothing comes twice, what one client pushed comes in its order,
 * and those who wait are served in the order in which they came. For the thread sanitizer too. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <pthread.h>
#include "blocking.h"
#include "check.h"
#include "metrics.h"
#include "qsbr.h"
#include "rng.h"
#include "test_node.h"

#define LCORES 3
#define CONSUMERS 3
#define ELEMENTS 6000 /* of each producer */

/* ---- one client with one question at a time ---- */

struct talk {
    struct test_client *client;
    char *got;
    size_t len;
    bool asked;
    int last[LCORES]; /* consumers: the newest element of each producer */
};

static void say(struct talk *t, const char *text)
{
    test_stream_push(t->client->stream, text, strlen(text));
    t->asked = true;
    t->len = 0;
}

/* The end of the reply at text, or NULL: it is not complete. */
static const char *reply_end(const char *text, const char *end)
{
    const char *line = text < end ? memchr(text, '\n', (size_t)(end - text)) : NULL;
    if (!line)
        return NULL;
    long n = strtol(text + 1, NULL, 10);
    if (*text == '$' && n >= 0)
        return end - line - 1 >= n + 2 ? line + 1 + n + 2 : NULL;
    const char *at = line + 1;
    for (long i = 0; *text == '*' && i < n && at; i++)
        at = reply_end(at, end);
    return at;
}

/* Its reply when there is one, else NULL. */
static const char *reply_of(struct talk *t)
{
    size_t more;
    char *piece = test_stream_take(t->client->stream, &more);
    t->got = realloc(t->got, t->len + more + 1);
    CHECK(t->got);
    memcpy(t->got + t->len, piece, more + 1);
    t->len += more;
    free(piece);
    if (!t->asked || !reply_end(t->got, t->got + t->len))
        return NULL;
    t->asked = false;
    return t->got;
}

/* ---- queues ---- */

struct shared {
    struct test_node *node;
    _Atomic(uint8_t) seen[LCORES][ELEMENTS];
    atomic_uint producing, running;
};

struct racer {
    pthread_t thread;
    struct shared *shared;
    unsigned lcore;
    struct rng rng;
    struct talk producer, disturber, consumers[CONSUMERS];
    unsigned pushed;
};

/* Elements are "<producer>.<number>". In_order: this reply comes from the queue itself. */
static void elements_seen(struct racer *r, struct talk *t, const char *reply, bool in_order)
{
    for (const char *dot = strchr(reply, '.'); dot; dot = strchr(dot + 1, '.')) {
        int producer = dot[-1] - '0', number = atoi(dot + 1);
        CHECK(producer >= 0 && producer < LCORES && number < ELEMENTS);
        CHECK(atomic_fetch_add(&r->shared->seen[producer][number], 1) == 0);
        CHECK(!in_order || t->last[producer] < number);
        if (in_order)
            t->last[producer] = number;
    }
}

/* q is in one slot with m, other and u in slots of their own. */
static void consumer_ask(struct racer *r, struct talk *t)
{
    static const char *const words[] = {
        "BLPOP {t}q 0\r\n",
        "BLPOP {t}q 0\r\n",
        "BLPOP other {t}q 0\r\n",
        "BLPOP {t}other {t}q other 0\r\n",
        "BLMPOP 0 2 {t}other {t}q LEFT COUNT 3\r\n",
        "BLMOVE {t}q {t}m LEFT RIGHT 0\r\n",
        "BLMOVE {t}q u LEFT RIGHT 0\r\n",
        "BLPOP u {t}m 0\r\n",
    };
    say(t, words[rng_below(&r->rng, sizeof(words) / sizeof(words[0]))]);
}

static void consumer_turn(struct racer *r, struct talk *t)
{
    if (!t->asked)
        consumer_ask(r, t);
    const char *reply = reply_of(t);
    if (!reply)
        return;
    /* A moved element is one reply long, and is seen when it leaves where it was moved to. */
    bool moved = reply[0] == '$', from_queue = strstr(reply, "{t}q") != NULL;
    if (!moved && reply[0] == '*')
        elements_seen(r, t, reply, from_queue);
}

static void producer_turn(struct racer *r)
{
    char text[256];
    struct talk *t = &r->producer;
    if (t->asked && !reply_of(t))
        return;
    unsigned n = r->pushed, l = r->lcore;
    if (n + 3 > ELEMENTS)
        return;
    switch (rng_below(&r->rng, 4)) {
    case 0:
        snprintf(text, sizeof(text), "RPUSH {t}q %u.%u %u.%u %u.%u\r\n", l, n, l, n + 1, l, n + 2);
        r->pushed += 3;
        break;
    case 1:
        snprintf(text, sizeof(text), "MULTI\r\nRPUSH {t}q %u.%u\r\nRPUSH {t}q %u.%u\r\nEXEC\r\n", l,
                 n, l, n + 1);
        r->pushed += 2;
        break;
    case 2:
        snprintf(text, sizeof(text), "RPUSH p%u %u.%u\r\nLMOVE p%u {t}q LEFT RIGHT\r\n", l, l, n,
                 l);
        r->pushed += 1;
        break;
    default:
        snprintf(text, sizeof(text), "RPUSH {t}q %u.%u\r\n", l, n);
        r->pushed += 1;
    }
    say(t, text);
}

/* Clients come to wait and go; others are sent away. */
static void disturber_turn(struct racer *r)
{
    static const char *const waits[] = {"BLPOP {t}z 0\r\n", "BLMOVE {t}z y LEFT LEFT 0\r\n",
                                        "BLPOP y {t}z 0\r\n", "LPUSH {t}z a\r\n", "DEL {t}z y\r\n"};
    char text[64];
    struct talk *t = &r->disturber;
    if (test_is_closed(t->client)) {
        test_stream_reopen(t->client->stream);
        CHECK(session_new(test_worker(r->shared->node, r->lcore), &t->client->stream->stream));
        t->asked = false;
    }
    if (t->asked && !reply_of(t)) {
        if (rng_below(&r->rng, 8) == 0)
            test_stream_reset(t->client->stream);
        return;
    }
    if (rng_below(&r->rng, 200) == 0) {
        say(t, "MULTI\r\nSWAPDB 0 1\r\nSWAPDB 1 0\r\nEXEC\r\n"); /* all who wait move twice */
    } else if (rng_below(&r->rng, 2)) {
        snprintf(text, sizeof(text), "CLIENT UNBLOCK %u%s\r\n",
                 1 + (unsigned)rng_below(&r->rng, LCORES * (CONSUMERS + 2)),
                 rng_below(&r->rng, 2) ? " ERROR" : "");
        say(t, text);
    } else {
        say(t, waits[rng_below(&r->rng, sizeof(waits) / sizeof(waits[0]))]);
    }
}

static void *racer_run(void *arg)
{
    struct racer *r = arg;
    struct shared *s = r->shared;
    bool produced = false;
    qsbr_register();
    metrics_attach((int)r->lcore);
    while (atomic_load(&s->producing) > 0) {
        producer_turn(r);
        disturber_turn(r);
        for (int i = 0; i < CONSUMERS; i++)
            consumer_turn(r, &r->consumers[i]);
        test_lcore_run(s->node, r->lcore);
        if (!produced && !r->producer.asked && r->pushed + 3 > ELEMENTS) {
            produced = true;
            atomic_fetch_sub(&s->producing, 1);
        }
    }
    /* Until nothing moves: what is on its way to a client is counted. */
    atomic_fetch_sub(&s->running, 1);
    for (unsigned idle = 0; idle < 1000 || atomic_load(&s->running) > 0;) {
        bool busy = test_lcore_run(s->node, r->lcore);
        for (int i = 0; i < CONSUMERS; i++) {
            if (r->consumers[i].asked)
                consumer_turn(r, &r->consumers[i]);
        }
        idle = busy ? 0 : idle + 1;
    }
    qsbr_unregister();
    return NULL;
}

static void talk_end(struct talk *t)
{
    free(t->got);
}

static void nothing_is_lost_or_comes_twice(void **state)
{
    static struct shared s;
    struct racer racers[LCORES] = {0};
    memset(&s, 0, sizeof(s));
    s.node = test_node_new(LCORES);
    s.producing = s.running = LCORES;
    for (unsigned l = 0; l < LCORES; l++) {
        struct racer *r = &racers[l];
        r->shared = &s;
        r->lcore = l;
        rng_seed(&r->rng, 77 + l);
        r->producer.client = test_connect(s.node, l);
        r->disturber.client = test_connect(s.node, l);
        for (int i = 0; i < CONSUMERS; i++)
            r->consumers[i].client = test_connect(s.node, l);
        for (int i = 0; i < CONSUMERS; i++)
            memset(r->consumers[i].last, -1, sizeof(r->consumers[i].last));
    }
    qsbr_offline();
    for (unsigned l = 0; l < LCORES; l++)
        assert_int_equal(pthread_create(&racers[l].thread, NULL, racer_run, &racers[l]), 0);
    for (unsigned l = 0; l < LCORES; l++)
        pthread_join(racers[l].thread, NULL);
    qsbr_online();
    test_node_run(s.node);
    for (unsigned l = 0; l < LCORES; l++) {
        for (int i = 0; i < CONSUMERS; i++) {
            if (racers[l].consumers[i].asked)
                consumer_turn(&racers[l], &racers[l].consumers[i]);
        }
    }
    struct talk last = {.client = test_connect(s.node, 0)};
    static const char *const left[] = {"LRANGE {t}q 0 -1\r\n", "LRANGE {t}m 0 -1\r\n",
                                       "LRANGE u 0 -1\r\n",    "LRANGE p0 0 -1\r\n",
                                       "LRANGE p1 0 -1\r\n",   "LRANGE p2 0 -1\r\n"};
    for (size_t i = 0; i < sizeof(left) / sizeof(left[0]); i++) {
        test_send(last.client, left[i], strlen(left[i]));
        elements_seen(&racers[0], &last, test_replies(last.client, NULL), false);
    }
    for (unsigned l = 0; l < LCORES; l++) {
        for (unsigned n = 0; n < racers[l].pushed; n++)
            assert_int_equal(atomic_load(&s.seen[l][n]), 1);
        talk_end(&racers[l].producer);
        talk_end(&racers[l].disturber);
        for (int i = 0; i < CONSUMERS; i++)
            talk_end(&racers[l].consumers[i]);
    }
    test_node_free(s.node);
}

/* ---- fairness ---- */

#define TURNS 400
#define WAITERS 6 /* spread over the lcores; their order changes from round to round */

struct fair {
    struct test_node *node;
    atomic_uint turn; /* counts everything that happens, in order */
    struct talk waiters[WAITERS], pushers[LCORES];
};

struct fair_lane {
    pthread_t thread;
    struct fair *fair;
    unsigned lcore;
};

static void run_until_turn(struct fair *f, unsigned lcore, unsigned turn)
{
    while (atomic_load(&f->turn) < turn)
        test_lcore_run(f->node, lcore);
}

static void expect_number(struct talk *t, struct test_node *node, unsigned lcore, unsigned number)
{
    char want[64];
    const char *reply;
    while (!(reply = reply_of(t)))
        test_lcore_run(node, lcore);
    snprintf(want, sizeof(want), "\r\n%u.", number);
    CHECK(strstr(reply, want));
}

/* A round: each waiter in turn, then a push of as many elements by one of the lcores, in one
 * command or in several. The next round begins when all have theirs. */
static void *fair_run(void *arg)
{
    struct fair_lane *l = arg;
    struct fair *f = l->fair;
    qsbr_register();
    metrics_attach((int)l->lcore);
    static const char *const waits[] = {"BLPOP {t}f 0\r\n", "BLPOP {t}f {t}g 0\r\n",
                                        "BLPOP g {t}f 0\r\n", "BLMPOP 0 1 {t}f LEFT\r\n"};
    static const char *const pushes[] = {
        "RPUSH {t}f 0. 1. 2. 3. 4. 5.\r\n",
        "RPUSH {t}f 0. 1.\r\nRPUSH {t}f 2. 3. 4.\r\nRPUSH {t}f 5.\r\n",
        "MULTI\r\nRPUSH {t}f 0. 1. 2.\r\nRPUSH {t}f 3. 4. 5.\r\nEXEC\r\n",
        "RPUSH tmp 0. 1. 2. 3. 4. 5.\r\nRENAME tmp {t}f\r\n",
    };
    const unsigned steps = 2 * WAITERS + 1;
    for (unsigned round = 0; round < TURNS; round++) {
        for (unsigned i = 0; i < WAITERS; i++) {
            unsigned w = (i + round) % WAITERS;
            if (w % LCORES != l->lcore)
                continue;
            run_until_turn(f, l->lcore, round * steps + i);
            struct talk *t = &f->waiters[w];
            say(t, waits[(round * 7 + i * 3) % 4]);
            while (blocking_clients(test_node_shared(f->node)) <= i)
                test_lcore_run(f->node, l->lcore);
            atomic_fetch_add(&f->turn, 1);
        }
        if (round % LCORES == l->lcore) {
            run_until_turn(f, l->lcore, round * steps + WAITERS);
            say(&f->pushers[l->lcore], pushes[round % 4]);
            atomic_fetch_add(&f->turn, 1);
        }
        run_until_turn(f, l->lcore, round * steps + WAITERS + 1);
        for (unsigned i = 0; i < WAITERS; i++) {
            unsigned w = (i + round) % WAITERS;
            if (w % LCORES != l->lcore)
                continue;
            expect_number(&f->waiters[w], f->node, l->lcore, i);
            atomic_fetch_add(&f->turn, 1);
        }
        run_until_turn(f, l->lcore, (round + 1) * steps);
        (void)reply_of(&f->pushers[l->lcore]);
    }
    qsbr_unregister();
    return NULL;
}

static void waiters_are_served_in_their_order(void **state)
{
    static struct fair f;
    struct fair_lane lanes[LCORES];
    memset(&f, 0, sizeof(f));
    f.node = test_node_new(LCORES);
    for (unsigned l = 0; l < LCORES; l++)
        f.pushers[l].client = test_connect(f.node, l);
    for (unsigned i = 0; i < WAITERS; i++)
        f.waiters[i].client = test_connect(f.node, i % LCORES);
    qsbr_offline();
    for (unsigned l = 0; l < LCORES; l++) {
        lanes[l] = (struct fair_lane){.fair = &f, .lcore = l};
        assert_int_equal(pthread_create(&lanes[l].thread, NULL, fair_run, &lanes[l]), 0);
    }
    for (unsigned l = 0; l < LCORES; l++)
        pthread_join(lanes[l].thread, NULL);
    qsbr_online();
    test_node_run(f.node);
    assert_int_equal(blocking_clients(test_node_shared(f.node)), 0);
    for (unsigned l = 0; l < LCORES; l++)
        talk_end(&f.pushers[l]);
    for (unsigned i = 0; i < WAITERS; i++)
        talk_end(&f.waiters[i]);
    test_node_free(f.node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(waiters_are_served_in_their_order),
        cmocka_unit_test(nothing_is_lost_or_comes_twice),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
