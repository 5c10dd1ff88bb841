/* Replication's shell as a replica. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <unistd.h>
#include "replica_bench.h"
#include "replica_step.h"
#include "replication_cluster.h"
#include "test_resolver.h"

/* The role changes behind a barrier, which waits for EXEC. */
static void test_only_exec_is_answered_before_the_role_changes(void **state)
{
    replicaof("10.0.0.1", "6379");
    assert_int_equal(b.answered, 0);
    replicaof_from("10.0.0.2", "6379", true);
    assert_int_equal(b.answered, 1);
    role_changes();
    assert_int_equal(b.answered, 2);
}

static void test_follows(void **state)
{
    replicaof("10.0.0.1", "6379");
    assert_int_equal(view()->role, REPL_ROLE_REPLICA);
    assert_true(b.follows && !b.logs);
    assert_int_equal(b.opened + b.answered, 0); /* first nobody may write any more */
    role_changes();
    assert_int_equal(b.opened, 1);
    assert_int_equal(b.answered, 1);
    assert_int_equal(view()->link, REPL_LINK_CONNECTING);
    answers("+FULLRESYNC " ID_A " 100\r\n");
    assert_true(b.primary->full && !b.primary->cautious);
    assert_int_equal(b.primary->offset, 100);
    assert_int_equal(view()->link, REPL_LINK_SYNC);
    assert_false(view()->synced);
    lcore_sends(&b.primary->synced);
    assert_int_equal(view()->link, REPL_LINK_CONNECTED);
    assert_string_equal(view()->replid, ID_A);
    assert_true(view()->synced);
}

static void test_goes_on_after_a_cut(void **state)
{
    follow();
    struct primary_link *first = b.primary;
    b.log_end = 150;
    lcore_sends(&first->gone);
    assert_int_equal(b.ends, 1);
    assert_int_equal(b.opened, 1); /* not before the last command has ended */
    assert_int_equal(view()->link, REPL_LINK_CONNECT);
    lcore_sends(&first->released);
    repl_shell_round(b.shell, clock_now_us() + 2000000);
    run();
    assert_int_equal(b.opened, 2);
    answers("+CONTINUE\r\n");
    assert_false(b.primary->full);
    assert_int_equal(b.primary->offset, 150);
    assert_int_equal(view()->link, REPL_LINK_CONNECTED);
}

static enum repl_resync resync_answer(void *answer)
{
    return *(enum repl_resync *)answer;
}

static void reconnect(void)
{
    unsigned opened = b.opened;
    repl_shell_round(b.shell, clock_now_us() + opened * 2 * (uint64_t)REPLICA_RETRY_US);
    run();
    assert_int_equal(b.opened, opened + 1);
}

static void test_a_full_resync_needs_permission(void **state)
{
    enum repl_resync answer = REPL_RESYNC_DENIED;
    follow();
    repl_shell_guard_resync(b.shell, resync_answer, &answer);
    lcore_sends(&b.primary->gone);
    lcore_sends(&b.primary->released);
    for (unsigned i = 0; i < 3; i++) { /* more often than a failed resync is retried */
        reconnect();
        link_mail_post_control(&b.link->connected);
        run();
        says("+PONG\r\n");
        says("+OK\r\n+OK json-bloom\r\n+OK\r\n");
        says("+FULLRESYNC " ID_B " 7\r\n");
        assert_null(b.primary);
        assert_string_equal(repl_shell_history(b.shell), ID_A);
    }
    answer = REPL_RESYNC_TRUSTED;
    unsigned opened = b.opened;
    repl_shell_hold_link(b.shell, true);
    repl_shell_round(b.shell, clock_now_us() + opened * 2 * (uint64_t)REPLICA_RETRY_US);
    run();
    assert_int_equal(b.opened, opened);
    repl_shell_hold_link(b.shell, false);
    run();
    assert_int_equal(b.opened, opened + 1);
    answers("+FULLRESYNC " ID_B " 7\r\n");
    assert_true(b.primary->full && !b.primary->cautious && repl_shell_resyncs(b.shell));
    assert_null(repl_shell_history(b.shell));
    lcore_sends(&b.primary->synced);
    assert_string_equal(repl_shell_history(b.shell), ID_B);
}

static bool damage_count(void *count)
{
    ++*(unsigned *)count;
    return true;
}

static void test_a_half_applied_command_is_reported(void **state)
{
    unsigned count = 0;
    follow();
    repl_shell_on_damage(b.shell, damage_count, &count);
    lcore_sends(&b.primary->gone);
    lcore_sends(&b.primary->released);
    assert_int_equal(count, 0);
    reconnect();
    answers("+CONTINUE\r\n");
    b.primary->lost = true;
    lcore_sends(&b.primary->gone);
    assert_int_equal(count, 1);
    assert_null(repl_shell_history(b.shell));
}

static void test_a_failure_during_a_shutdown_is_reported(void **state)
{
    unsigned count = 0;
    follow();
    repl_shell_on_damage(b.shell, damage_count, &count);
    repl_shell_stop(b.shell);
    lcore_sends(&b.primary->gone);
    repl_shell_halted(b.shell);
    assert_non_null(repl_shell_resume_id(b.shell));
    b.primary->spoilt_late = true;
    repl_shell_halted(b.shell);
    assert_int_equal(count, 1);
    assert_null(repl_shell_resume_id(b.shell));
}

static void test_is_promoted(void **state)
{
    follow();
    b.log_end = 170;
    replicaof("no", "one");
    assert_int_equal(b.ends, 1);
    assert_int_equal(b.barriers, 1);
    assert_int_equal(view()->role, REPL_ROLE_REPLICA); /* until then nobody writes */
    lcore_sends(&b.primary->released);
    assert_int_equal(b.barriers, 2);
    assert_true(!b.follows && b.logs);
    assert_int_equal(b.answered, 1);
    role_changes();
    assert_int_equal(b.answered, 2);
    assert_int_equal(view()->role, REPL_ROLE_PRIMARY);
    assert_string_equal(view()->replid2, ID_A);
    assert_int_equal(view()->second_offset, 171);

    /* What it has written since is its own history, which another primary may know. */
    b.log_end = 200;
    replicaof("10.0.0.2", "6379");
    role_changes();
    answers("+CONTINUE\r\n");
    assert_int_equal(b.primary->offset, 200);
}

/* A stream lost its place, and then this node became a primary: its own history has no hole. */
static void test_a_lost_place_is_forgotten_by_a_primary(void **state)
{
    follow();
    b.log_end = 150;
    b.primary->lost = true;
    lcore_sends(&b.primary->gone);
    lcore_sends(&b.primary->released);
    b.primary = NULL;
    replicaof("no", "one");
    role_changes();
    b.log_end = 200;
    replicaof("10.0.0.2", "6379");
    role_changes();
    answers("+CONTINUE\r\n");
    assert_int_equal(b.primary->offset, 200);
}

static unsigned closed_at_cut; /* b.closed when the lcore got the seat's cut */

static void seat_mail(struct replica_seat *seat, struct seat_mail *mail, void *worker)
{
    b.seat_answers += mail == &seat->answer;
    if (mail == &seat->cut)
        closed_at_cut = b.closed;
}

static void seat_begin(void)
{
    b.seat = replica_seat_new();
    assert_non_null(b.seat);
    b.seat->lcore = &b.lcore;
    b.seat->lcore_run = seat_mail;
    b.seat->eof = true;
}

static void seat_end(void)
{
    repl_shell_seat(b.shell, b.seat, &b.seat->gone);
    run();
    free(b.seat);
}

/* What is written behind the barrier belongs to another history than the one that it follows. */
static void test_replicas_are_cut_before_promotion(void **state)
{
    follow();
    seat_begin();
    repl_shell_seat(b.shell, b.seat, &b.seat->ask);
    replicaof("no", "one");
    lcore_sends(&b.primary->released);
    assert_int_equal(b.barriers, 2);
    assert_true(b.was_cut);
    assert_string_not_equal(view()->replid, ID_A);
    assert_string_equal(view()->replid2, ID_A);
    assert_int_equal(view()->second_offset, 101);
    role_changes();
    seat_end();
}

/* The lcore applies the stream as soon as it has the link. */
static void test_replicas_are_cut_before_a_new_history_is_applied(void **state)
{
    follow();
    seat_begin();
    repl_shell_seat(b.shell, b.seat, &b.seat->ask);
    lcore_sends(&b.primary->gone);
    lcore_sends(&b.primary->released);
    reconnect();
    unsigned closed = b.closed;
    assert_false(b.seat->was_cut);
    answers("+CONTINUE " ID_B "\r\n");
    assert_int_equal(b.closed, closed + 1);
    assert_int_equal(closed_at_cut, closed);
    assert_string_equal(view()->replid, ID_B);
    seat_end();
}

/* A snapshot takes the view's ID for that of the data, unless the view shows a full resync. */
static void test_a_resync_is_shown_while_it_can_replace_the_data(void **state)
{
    follow();
    lcore_sends(&b.primary->gone);
    lcore_sends(&b.primary->released);
    reconnect();
    answers("+FULLRESYNC " ID_B " 700\r\n");
    struct primary_link *link = b.primary;
    replicaof("10.0.0.2", "6379");
    assert_int_equal(view()->link, REPL_LINK_SYNC);
    lcore_sends(&link->synced);
    assert_string_equal(view()->replid, ID_B);
    lcore_sends(&link->released);
    assert_int_equal(view()->link, REPL_LINK_CONNECTING);
}

/* Our primary hands over, but somebody wants us to follow another one: it is not left waiting, for
 * its writes stand still. */
static void test_takeover_is_given_up(void **state)
{
    follow();
    seat_begin();
    b.seat->takeover = true;
    b.seat->offset = 101;
    strcpy(b.seat->id, ID_A);
    repl_shell_seat(b.shell, b.seat, &b.seat->ask);
    run();
    assert_int_equal(b.seat_answers, 0);
    replicaof("10.0.0.9", "6379");
    assert_int_equal(b.seat_answers, 1);
    assert_int_equal(b.seat->answered, REPLICA_REFUSED);
    seat_end();
}

static void test_lost_data_is_asked_for_anew(void **state)
{
    follow();
    struct primary_link *first = b.primary;
    first->emptied = true;
    lcore_sends(&first->gone);
    lcore_sends(&first->released);
    assert_false(view()->synced);
    assert_false(view()->copied); /* nobody may elect it */
}

/* A transaction has failed halfway. A file with this offset would have it come again after a
 * restart, and half of it would be done twice. */
static void test_spoilt_data_has_no_history(void **state)
{
    follow();
    b.primary->stuck = b.primary->lost = true;
    lcore_sends(&b.primary->gone);
    assert_int_equal(b.ends, 1);
    assert_false(view()->synced);
    assert_true(view()->copied); /* it is still better than nothing */
}

/* The same after a lack of memory, which needs no operator. */
static void test_a_partial_batch_has_no_history(void **state)
{
    follow();
    b.primary->spoilt = b.primary->lost = true;
    lcore_sends(&b.primary->gone);
    assert_false(view()->synced);
}

/* DEBUG RELOAD has put what was saved before in its place. */
static void test_a_place_that_is_lost_here(void **state)
{
    repl_shell_spoilt(b.shell); /* a primary has no other one */
    follow();
    struct primary_link *first = b.primary;
    b.log_end = 150;
    repl_shell_spoilt(b.shell);
    run();
    assert_int_equal(b.ends, 1);
    assert_false(view()->synced);
    assert_int_equal(b.opened, 1);
    lcore_sends(&first->released);
    assert_int_equal(b.opened, 2);
    answers("+FULLRESYNC " ID_A " 170\r\n");
    assert_non_null(strstr(b.sent, "PSYNC\r\n$1\r\n?"));
    assert_true(b.primary->cautious);
    /* What comes now takes its place in any case. */
    repl_shell_spoilt(b.shell);
    run();
    assert_int_equal(b.ends, 1);
    assert_int_equal(view()->link, REPL_LINK_SYNC);
}

static void test_a_cache_accepts_an_empty_primary(void **state)
{
    struct config *config = config_copy(config_get());
    follow();
    config->empty_primary_restart = 1;
    config_publish(config);
    struct primary_link *first = b.primary;
    repl_shell_spoilt(b.shell);
    run();
    lcore_sends(&first->released);
    answers("+FULLRESYNC " ID_B " 0\r\n");
    assert_true(b.primary->full && !b.primary->cautious);
}

/* The cluster is told, since nothing goes on by itself. */
static void test_stands_still_until_told(void **state)
{
    follow();
    b.primary->stuck = true;
    lcore_sends(&b.primary->gone);
    lcore_sends(&b.primary->released);
    assert_true(repl_shell_standing(b.shell).stuck);
    repl_shell_follow(b.shell, "10.0.0.1", 6379, false);
    assert_false(repl_shell_standing(b.shell).stuck);
}

/* What is loaded when another primary is wanted already says nothing of that one. */
static void test_load_ends_after_another_is_wanted(void **state)
{
    replicaof("10.0.0.1", "6379");
    role_changes();
    answers("+FULLRESYNC " ID_A " 100\r\n");
    struct primary_link *first = b.primary;
    replicaof("10.0.0.2", "6379");
    assert_int_equal(b.ends, 1);
    b.log_end = 100;
    lcore_sends(&first->synced);
    assert_false(repl_shell_standing(b.shell).synced);
    lcore_sends(&first->released);
    answers("+FULLRESYNC " ID_B " 7\r\n");
    assert_false(b.primary->cautious);
    lcore_sends(&b.primary->synced);
    assert_true(repl_shell_standing(b.shell).synced);
}

static void on_empty(void *arg)
{
    assert_int_equal(b.barriers, 1);
    b.emptied++;
}

/* CLUSTER RESET: what our primary sent last, or a payload that is being loaded, would stay. */
static void test_emptied_behind_the_link(void **state)
{
    follow();
    repl_shell_lead(b.shell, false);
    repl_shell_empty(b.shell, on_empty, NULL);
    run();
    assert_int_equal(b.emptied, 0);
    lcore_sends(&b.primary->released);
    assert_int_equal(b.emptied, 1);
    assert_int_equal(b.barriers, 2);
    role_changes();
    assert_string_equal(view()->replid2,
                        REPL_ID_NONE); /* what is left is no state of that history */
}

/* The link's lcore releases it after the promotion was ordered. */
static void promote_and_abandon(void)
{
    repl_shell_lead(b.shell, false);
    run();
    if (b.primary != NULL)
        lcore_sends(&b.primary->released);
    role_changes();
    assert_int_equal(view()->role, REPL_ROLE_PRIMARY);
    repl_shell_resume(b.shell, "10.0.0.1", 6379);
    role_changes();
    assert_int_equal(view()->role, REPL_ROLE_REPLICA);
}

static void test_an_abandoned_promotion_keeps_the_copy(void **state)
{
    follow();
    atomic_store(&b.shared->incoming.heard_us, 1234);
    promote_and_abandon();
    assert_true(repl_shell_standing(b.shell).synced && view()->copied);
    assert_int_equal(repl_shell_standing(b.shell).contact_us, 1234);
    answers("+FULLRESYNC " ID_B " 7\r\n");
    assert_true(b.primary->cautious);
}

static void test_an_abandoned_promotion_after_a_restart(void **state)
{
    b.keys = 1;
    repl_shell_begin_as_replica(b.shell);
    repl_shell_follow(b.shell, "10.0.0.1", 6379, true);
    run();
    promote_and_abandon();
    assert_true(repl_shell_standing(b.shell).restored);
    assert_false(repl_shell_standing(b.shell).synced);
}

static void test_an_abandoned_promotion_without_data(void **state)
{
    follow();
    b.primary->emptied = true;
    promote_and_abandon();
    assert_false(repl_shell_standing(b.shell).synced);
}

/* The bus says where our primary's log ends. Under constant writes we never have its last byte. */
static void test_how_old_a_copy_is(void **state)
{
    const _Atomic(uint64_t) *fresh_us = &b.shared->incoming.fresh_us;
    struct config *config = config_copy(config_get());
    config->cluster_enabled = true;
    config_publish(config);
    follow();
    b.log_end = 100;
    repl_shell_primary_at(b.shell, 150, 1000);
    assert_int_equal(atomic_load(fresh_us), 0);
    b.log_end = 120;
    repl_shell_primary_at(b.shell, 170, 2000);
    assert_int_equal(atomic_load(fresh_us), 0);
    b.log_end = 160;
    repl_shell_primary_at(b.shell, 190, 3000);
    assert_int_equal(atomic_load(fresh_us), 1000);
    b.log_end = 190;
    repl_shell_primary_at(b.shell, 190, 4000);
    assert_int_equal(atomic_load(fresh_us), 4000);
    repl_shell_primary_at(b.shell, 900, 5000);
    repl_shell_primary_at(b.shell, 180, 6000);
    assert_int_equal(atomic_load(fresh_us), 6000);
}

/* nodes.conf may have been edited by hand. */
static void test_no_address(void **state)
{
    repl_shell_follow(b.shell, "10.0.0.1/24", 7000, false);
    role_changes();
    assert_int_equal(b.opened, 0);
    assert_int_equal(view()->role, REPL_ROLE_REPLICA);
    repl_shell_follow(b.shell, "10.0.0.1", 7000, false);
    run();
    assert_int_equal(b.opened, 1);
}

/* The resolver has a thread of its own. */
static void look(unsigned answers)
{
    while (atomic_load(&test_resolver.answered) < answers)
        usleep(1000);
    for (unsigned opened = b.opened; b.opened == opened && view()->link == REPL_LINK_CONNECTING;) {
        usleep(1000);
        repl_shell_round(b.shell, clock_now_us());
        run();
    }
}

/* The next attempt is made; each begins later than the one before. */
static void retry(unsigned attempt)
{
    repl_shell_round(b.shell, clock_now_us() + attempt * 2000000ull);
    run();
}

static void assert_opened_to(unsigned last)
{
    assert_memory_equal(b.link->address, "\0\0\0\0\0\0\0\0\0\0\xff\xff\x0a\0\0", 15);
    assert_int_equal(b.link->address[15], last);
}

static void test_a_name_is_looked_up_each_time(void **state)
{
    replicaof("db.test", "6379");
    role_changes();
    assert_int_equal(b.answered, 1); /* nobody waits for the resolver */
    assert_int_equal(b.opened, 0);
    look(1);
    assert_opened_to(7);
    assert_string_equal(view()->primary_host, "db.test");
    assert_string_equal(config_get()->replicaof, "db.test 6379");
    replicaof("DB.test", "6379"); /* the same one */
    assert_int_equal(b.closed, 0);
    atomic_store(&test_resolver.moved, 1);
    link_mail_post_control(&b.link->gone);
    run();
    retry(1);
    look(2);
    assert_int_equal(b.opened, 2);
    assert_opened_to(8);
}

static void test_a_name_without_an_address(void **state)
{
    replicaof("none.test", "6379");
    role_changes();
    look(1);
    assert_int_equal(b.opened, 0);
    assert_int_equal(view()->link, REPL_LINK_CONNECT);
    retry(1);
    assert_int_equal(view()->link, REPL_LINK_CONNECTING);
    look(2);
    assert_int_equal(b.opened, 0);
}

/* That it cannot be reached at one says nothing of the others. */
static void test_a_name_with_two_addresses(void **state)
{
    replicaof("two.test", "6379");
    role_changes();
    look(1);
    assert_int_equal(b.link->address[0], 0xfd);
    for (unsigned i = 2; i <= 3; i++) {
        link_mail_post_control(&b.link->gone);
        run();
        retry(i - 1);
        look(i);
        assert_int_equal(b.link->address[0], i == 2 ? 0 : 0xfd);
    }
    answers("+FULLRESYNC " ID_A " 100\r\n");
    lcore_sends(&b.primary->gone);
    lcore_sends(&b.primary->released);
    retry(3);
    look(4);
    assert_int_equal(b.link->address[0], 0xfd); /* a good one stays */
}

static void test_a_resolver_that_hangs(void **state)
{
    pthread_mutex_lock(&test_resolver.slow);
    replicaof("slow.test", "6379");
    role_changes();
    assert_int_equal(b.answered, 1);
    repl_shell_round(b.shell, clock_now_us() + 30000000);
    assert_int_equal(view()->link, REPL_LINK_CONNECTING);
    repl_shell_round(b.shell, clock_now_us() + 61000000); /* repl-timeout */
    assert_int_equal(view()->link, REPL_LINK_CONNECT);
    repl_shell_round(b.shell, clock_now_us() + 63000000);
    assert_int_equal(view()->link, REPL_LINK_CONNECTING);
    replicaof("10.0.0.1", "6379");
    assert_int_equal(b.opened, 1);
    pthread_mutex_unlock(&test_resolver.slow);
    while (atomic_load(&test_resolver.answered) < 2)
        usleep(1000);
    repl_shell_round(b.shell, clock_now_us());
    run();
    assert_int_equal(b.opened, 1);
    assert_opened_to(1);
}

static void test_words(void **state)
{
    replicaof("local host", "6379");
    assert_string_equal(b.error, "ERR Invalid master host");
    replicaof("10.0.0.1", "66666");
    assert_string_equal(b.error, "ERR Invalid master port");
    replicaof("no", "one");
    assert_string_equal(b.error, "");
    assert_int_equal(b.barriers, 0);
    replicaof("10.0.0.1", "6379");
    replicaof("10.0.0.2", "6380"); /* while the barrier is under way */
    role_changes();
    assert_int_equal(b.barriers, 1);
    assert_int_equal(b.answered, 5);
    assert_string_equal(view()->primary_host, "10.0.0.2");
    assert_string_equal(config_get()->replicaof, "10.0.0.2 6380");
}

static int begin(void **state)
{
    test_resolver_begin();
    return setup(state);
}

#define DUAL_STEPS 6

/* Performs the first steps of a dual-channel handshake. channels: the main and the RDB channel. */
static void dual_handshake(unsigned steps, struct link *channels[2])
{
    static const struct {
        unsigned channel;
        const char *reply; /* NULL: the connection is established */
    } script[DUAL_STEPS] = {{1, NULL},
                            {1, "+OK\r\n+OK\r\n+OK\r\n"},
                            {1, "$ENDOFF:100 " ID_A " 0 7\r\n"},
                            {1, "$EOF:"},
                            {0, "+OK\r\n"},
                            {0, "+CONTINUE " ID_A "\r\n"}};
    struct config *config = config_copy(config_get());
    config->dual_channel_replication = true;
    config_publish(config);
    replicaof("10.0.0.1", "6379");
    role_changes();
    channels[0] = b.link;
    link_mail_post_control(&b.link->connected);
    run();
    says("+PONG\r\n");
    says("+OK\r\n+OK json-bloom\r\n+OK\r\n");
    says("+DUALCHANNELSYNC\r\n");
    channels[1] = b.link;
    assert_ptr_not_equal(channels[0], channels[1]);
    for (unsigned i = 0; i < steps; i++) {
        b.link = channels[script[i].channel];
        if (script[i].reply)
            says(script[i].reply);
        else
            link_mail_post_control(&b.link->connected);
        run();
    }
}

static void test_both_channels_end_together(void **state)
{
    enum { LOSE_MAIN, LOSE_RDB, PROMOTE, ENDINGS };
    struct link *channels[2];
    for (unsigned i = 0; i < DUAL_STEPS * ENDINGS; i++) {
        dual_handshake(i / ENDINGS, channels);
        if (i % ENDINGS != PROMOTE) {
            channels[i % ENDINGS]->why = STREAM_END_RESET;
            link_mail_post_control(&channels[i % ENDINGS]->gone);
            run();
            assert_int_equal(view()->link, REPL_LINK_CONNECT);
            assert_int_equal(b.closed, b.opened);
        }
        replicaof("no", "one");
        assert_int_equal(b.closed, b.opened);
        assert_null(b.primary);
        role_changes();
    }
    dual_handshake(DUAL_STEPS, channels);
    assert_int_equal(b.closed, b.opened);
    assert_true(b.primary->full && b.primary->dual);
    assert_int_equal(b.primary->offset, 100);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, teardown)
    const struct CMUnitTest tests[] = {TEST(test_follows),
                                       TEST(test_both_channels_end_together),
                                       TEST(test_only_exec_is_answered_before_the_role_changes),
                                       TEST(test_goes_on_after_a_cut),
                                       TEST(test_a_full_resync_needs_permission),
                                       TEST(test_a_half_applied_command_is_reported),
                                       TEST(test_a_failure_during_a_shutdown_is_reported),
                                       TEST(test_is_promoted),
                                       TEST(test_replicas_are_cut_before_promotion),
                                       TEST(test_replicas_are_cut_before_a_new_history_is_applied),
                                       TEST(test_a_resync_is_shown_while_it_can_replace_the_data),
                                       TEST(test_takeover_is_given_up),
                                       TEST(test_a_lost_place_is_forgotten_by_a_primary),
                                       TEST(test_lost_data_is_asked_for_anew),
                                       TEST(test_stands_still_until_told),
                                       TEST(test_spoilt_data_has_no_history),
                                       TEST(test_a_partial_batch_has_no_history),
                                       TEST(test_a_place_that_is_lost_here),
                                       TEST(test_a_cache_accepts_an_empty_primary),
                                       TEST(test_load_ends_after_another_is_wanted),
                                       TEST(test_emptied_behind_the_link),
                                       TEST(test_an_abandoned_promotion_keeps_the_copy),
                                       TEST(test_an_abandoned_promotion_after_a_restart),
                                       TEST(test_an_abandoned_promotion_without_data),
                                       TEST(test_how_old_a_copy_is),
                                       TEST(test_no_address),
                                       TEST(test_a_name_is_looked_up_each_time),
                                       TEST(test_a_name_without_an_address),
                                       TEST(test_a_name_with_two_addresses),
                                       TEST(test_a_resolver_that_hangs),
                                       TEST(test_words)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
