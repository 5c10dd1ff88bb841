/* Replication's shell with seats and a node that the test plays. */
#include "replication_private.h"
#include "replication_shell.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>
#include "check.h"
#include "clock.h"
#include "config.h"
#include "links.h"
#include "qsbr.h"
#include "replication_cluster.h"
#include "barrier_mail.h"

#define SEATS 3

static struct repl_shared *shared;
static struct repl_shell *shell;
static struct byte_chain *chain; /* the log */
static struct mailbox lcore;
static struct replica_seat *seats[SEATS];
static unsigned answers, completes, cuts, released, snapshots, appended;
static bool log_enabled, by_file, in_valkey_format;
static struct barrier_mail *ordered;
static unsigned ends;
static uint64_t offset_held, keys, saves;
static unsigned refusals, serves;
static char folder[32];
static char snapshot_id[REPL_ID_SIZE + 1];

static struct primary_log host_log(void *arg)
{
    return (struct primary_log){
        .on = log_enabled, .start = byte_chain_start(chain), .end = byte_chain_end(chain)};
}

static bool host_log_open(void *arg, struct chain_reader *r, uint64_t offset)
{
    return chain_reader_open(r, chain, offset);
}

static void host_log_append(void *arg, struct slice raw)
{
    appended++;
}

static void host_log_off(void *arg)
{
    log_enabled = false;
}

static void host_snapshot(void *arg, const char *replid, bool file, bool for_valkey)
{
    snapshots++;
    by_file = file;
    in_valkey_format = for_valkey;
    memcpy(snapshot_id, replid, sizeof(snapshot_id));
}

static uint64_t host_keys(void *arg)
{
    return keys;
}

static uint64_t host_saves(void *arg)
{
    return saves;
}

static bool host_is_loading(void *arg)
{
    return refusals > serves;
}

static void host_refuse(void *arg, bool refuses)
{
    refusals += refuses;
    serves += !refuses;
}

static void mail_end(struct mail *mail, void *worker)
{
    ends++;
}

static void host_hold(void *arg, struct barrier_mail *hold)
{
    ordered = hold;
    hold->lcore = &lcore;
    hold->end.run = mail_end;
}

static void lcore_run(struct replica_seat *seat, struct seat_mail *mail, void *worker)
{
    answers += mail == &seat->answer;
    completes += mail == &seat->complete;
    cuts += mail == &seat->cut;
    released += mail == &seat->released;
}

static void shell_begin(void)
{
    const struct repl_host host = {.shared = shared,
                                   .log = host_log,
                                   .log_open = host_log_open,
                                   .log_append = host_log_append,
                                   .log_off = host_log_off,
                                   .snapshot = host_snapshot,
                                   .hold_writes = host_hold,
                                   .key_count = host_keys,
                                   .saves = host_saves,
                                   .is_loading = host_is_loading,
                                   .refuse = host_refuse};
    shell = repl_shell_new(&host);
}

static int setup(void **state)
{
    strcpy(folder, "/tmp/replication-XXXXXX");
    assert_true(mkdtemp(folder) && chdir(folder) == 0);
    keys = saves = refusals = serves = 0;
    clock_init();
    qsbr_register();
    struct config *config = config_new();
    config->appendonly = false;
    config_publish(config);
    shared = calloc(1, sizeof(*shared));
    chain = byte_chain_new(0, 64);
    log_enabled = by_file = false;
    answers = completes = cuts = released = snapshots = appended = 0;
    assert_true(shared && chain && mailbox_init(&lcore));
    shell_begin();
    for (unsigned i = 0; i < SEATS; i++) {
        seats[i] = replica_seat_new();
        seats[i]->lcore = &lcore;
        seats[i]->lcore_run = lcore_run;
        seats[i]->offset = -1;
        seats[i]->card.port = (uint16_t)(7000 + i);
    }
    return 0;
}

/* The shell frees those that replicas have. */
static void seats_drop(void)
{
    for (unsigned i = 0; i < SEATS; i++) {
        for (unsigned place = 0; place < REPL_REPLICAS_MAX; place++)
            if (shell->seats[place] == seats[i])
                seats[i] = NULL;
        if (seats[i] != NULL)
            replica_seat_free(seats[i]);
    }
}

static int teardown(void **state)
{
    seats_drop();
    repl_shell_free(shell);
    (void)unlink("dump.rdb.replicas");
    assert_true(chdir("/") == 0 && rmdir(folder) == 0);
    byte_chain_free(chain);
    mailbox_fini(&lcore);
    free(shared);
    qsbr_unregister();
    return 0;
}

static void tell(unsigned seat, struct seat_mail *mail)
{
    repl_shell_seat(shell, seats[seat], mail);
    mailbox_run(&lcore, NULL, 100);
}

static void news(enum snapshot_stage stage, uint64_t offset)
{
    struct snapshot_news *n = calloc(1, sizeof(*n));
    assert_non_null(n);
    n->stage = stage;
    n->offset = offset;
    if (stage == SNAPSHOT_CUT) {
        assert_true(chain_reader_open(&n->log, chain, offset));
        assert_true(chain_reader_open(&n->payload, chain, 0));
        log_enabled = true;
    }
    repl_shell_snapshot(shell, n);
    mailbox_run(&lcore, NULL, 100);
}

static void test_full_then_partial(void **state)
{
    char id_before[REPL_ID_SIZE + 1];
    seats[0]->eof = true;
    memcpy(id_before, repl_view_get(shared)->replid, sizeof(id_before));
    tell(0, &seats[0]->ask);
    assert_int_equal(repl_replicas_count(shared), 1);
    assert_int_equal(answers, 0); /* others may come within the delay */
    struct config *config = config_copy(config_get());
    config->repl_diskless_sync_delay_s = 0;
    config_publish(config);
    repl_shell_round(shell, clock_now_us());
    assert_int_equal(snapshots, 1);
    assert_false(by_file);
    const struct repl_view *view = repl_view_get(shared);
    assert_string_equal(snapshot_id, view->replid);
    assert_string_not_equal(snapshot_id, id_before); /* there was no log before */
    news(SNAPSHOT_CUT, 0);
    assert_int_equal(answers, 1);
    assert_int_equal(seats[0]->answered, REPLICA_FULL);
    assert_string_equal(seats[0]->replid, snapshot_id);
    assert_non_null(seats[0]->payload.block);
    news(SNAPSHOT_COMPLETE, 0);
    assert_int_equal(completes, 1);
    tell(0, &seats[0]->taken);

    assert_true(byte_chain_append(chain, "0123456789", 10));
    memcpy(seats[1]->id, snapshot_id, sizeof(snapshot_id));
    seats[1]->offset = 5;
    tell(1, &seats[1]->ask);
    assert_int_equal(answers, 2);
    assert_int_equal(seats[1]->answered, REPLICA_CONTINUE);
    assert_int_equal(seats[1]->log.offset, 4);
    assert_int_equal(atomic_load(&shared->sync_full), 1);
    assert_int_equal(atomic_load(&shared->sync_partial_ok), 1);
    tell(0, &seats[0]->gone);
    tell(1, &seats[1]->gone);
    assert_int_equal(released, 2);
    assert_int_equal(repl_replicas_count(shared), 0);
}

static void test_failed_snapshot(void **state)
{
    tell(0, &seats[0]->ask); /* without eof: by way of a file, at once */
    assert_true(by_file);
    news(SNAPSHOT_CUT, 0);
    assert_int_equal(seats[0]->answered, REPLICA_FULL);
    assert_null(seats[0]->payload.block);
    news(SNAPSHOT_FAILED, 0);
    assert_int_equal(cuts, 1);
    tell(0, &seats[0]->gone);
    assert_int_equal(released, 1);
}

static void test_pings(void **state)
{
    repl_shell_round(shell, clock_now_us());
    assert_int_equal(appended, 0);
    tell(0, &seats[0]->ask);
    uint64_t later_us = clock_now_us() + 11000000;
    repl_shell_round(shell, later_us);
    assert_int_equal(appended, 1);
    repl_shell_round(shell, later_us + 5000000);
    assert_int_equal(appended, 1);
    /* Counts from the last one on, and at once. */
    struct config *config = config_copy(config_get());
    config->repl_ping_replica_period_s = 5;
    config_publish(config);
    repl_shell_configure(shell);
    repl_shell_round(shell, later_us + 5000000);
    assert_int_equal(appended, 2);
    tell(0, &seats[0]->gone);
}

static void seat_loads(unsigned seat)
{
    struct repl_replica *r = &shared->replicas[seats[seat]->place];
    atomic_store(&r->state, REPL_REPLICA_ONLINE);
    atomic_store(&r->loaded, true);
}

static unsigned good_after_s(unsigned seconds)
{
    repl_shell_round(shell, clock_now_us() + seconds * UINT64_C(1000000));
    return atomic_load(&shared->good_replicas);
}

/* Behind a proxy, all replicas have one address. Each arrival makes the older links doubted. */
static void test_an_arrival_does_not_lower_the_good_replicas(void **state)
{
    for (unsigned i = 0; i < SEATS; i++)
        seats[i]->card.port = 6379;
    tell(0, &seats[0]->ask);
    seat_loads(0);
    tell(1, &seats[1]->ask);
    assert_int_equal(good_after_s(1), 1);
    seat_loads(1);
    assert_int_equal(good_after_s(2), 1); /* both may be one replica */
    atomic_store(&shared->replicas[seats[0]->place].doubted, false);
    assert_int_equal(good_after_s(3), 2);
    tell(2, &seats[2]->ask);
    assert_int_equal(good_after_s(4), 2);
    seat_loads(2);
    assert_int_equal(good_after_s(5), 2);
    tell(1, &seats[1]->gone);
    assert_int_equal(good_after_s(6), 1);
    assert_int_equal(good_after_s(20), 0); /* beyond min-replicas-max-lag */
    tell(0, &seats[0]->gone);
    tell(2, &seats[2]->gone);
}

static void on_held(void *arg, uint64_t offset)
{
    offset_held = offset;
}

/* Not even a PING: the offset that a manual failover waits for is final. */
static void test_no_ping_while_writes_are_held(void **state)
{
    tell(0, &seats[0]->ask);
    ends = 0;
    repl_shell_hold(shell, on_held, NULL);
    assert_true(byte_chain_append(chain, "1234567", 7));
    ordered->held.run(&ordered->held, NULL);
    assert_int_equal(offset_held, 7);
    uint64_t later_us = clock_now_us() + 11000000;
    repl_shell_round(shell, later_us);
    assert_int_equal(appended, 0);
    repl_shell_release(shell);
    mailbox_run(&lcore, NULL, 100);
    assert_int_equal(ends, 1);
    ordered->held.run(&ordered->held, NULL); /* was under way */
    assert_int_equal(offset_held, 7);
    ordered->released.run(&ordered->released, NULL);
    repl_shell_round(shell, later_us + 11000000);
    assert_int_equal(appended, 1);
    tell(0, &seats[0]->gone);
}

/* ---- FAILOVER ---- */

static const char *asks(enum admin_kind kind, const char *const *words, uint32_t count)
{
    static char error[ADMIN_ERROR_SIZE];
    struct slice slices[8] = {0};
    for (uint32_t i = 0; i < count; i++)
        slices[i] = slice_str(words[i]);
    struct admin_request *request = admin_request_new(kind, slices, count);
    assert_non_null(request);
    enum admin_outcome outcome = kind == ADMIN_FAILOVER ? repl_shell_failover(shell, request)
                                                        : repl_shell_serve(shell, request);
    assert_int_equal(outcome, ADMIN_DONE);
    memcpy(error, request->error, sizeof(error));
    admin_request_free(request);
    return error;
}

#define ASKS(kind, ...)                            \
    asks(kind, (const char *const[]){__VA_ARGS__}, \
         sizeof((const char *const[]){__VA_ARGS__}) / sizeof(const char *))

/* A replica that may take over, as far as the test's lcore can tell. */
static void online(unsigned seat, const char *host)
{
    strcpy(seats[seat]->card.host, host);
    tell(seat, &seats[seat]->ask);
    atomic_store(&shared->replicas[seats[seat]->place].state, REPL_REPLICA_ONLINE);
}

static void failover_ends(void)
{
    assert_string_equal(ASKS(ADMIN_FAILOVER, "ABORT"), "");
    mailbox_run(&lcore, NULL, 100);
    ordered->released.run(&ordered->released, NULL);
}

/* A replica may call itself what it likes, and may have told no port. */
static void test_failover_needs_an_address(void **state)
{
    ordered = NULL;
    online(0, "my replica");
    seats[1]->card.port = 0;
    online(1, "10.0.0.5");
    assert_non_null(strstr(asks(ADMIN_FAILOVER, NULL, 0), "announced its host"));
    assert_non_null(strstr(ASKS(ADMIN_FAILOVER, "TO", "my replica", "7000"), "announced its host"));
    assert_null(ordered);
    online(2, "replica.example");
    assert_string_equal(asks(ADMIN_FAILOVER, NULL, 0), "");
    assert_non_null(ordered);
    failover_ends();
}

static void test_no_other_role_while_failing_over(void **state)
{
    online(0, "10.0.0.5");
    assert_string_equal(asks(ADMIN_FAILOVER, NULL, 0), "");
    assert_string_equal(ASKS(ADMIN_REPLICAOF, "10.0.0.9", "6379"),
                        "ERR REPLICAOF not allowed while failing over.");
    assert_string_equal(ASKS(ADMIN_REPLICAOF, "no", "one"),
                        "ERR REPLICAOF not allowed while failing over.");
    failover_ends();
}

/* The barrier of the new role would wait for the end of what it is to end. */
static void test_forced_failover_waits_for_writes(void **state)
{
    online(0, "10.0.0.5");
    assert_string_equal(ASKS(ADMIN_FAILOVER, "TO", "10.0.0.5", "7000", "FORCE", "TIMEOUT", "1"),
                        "");
    repl_shell_round(shell, clock_now_us() + 1000000);
    assert_int_equal(repl_view_get(shared)->failover, REPL_FAILOVER_WAIT_REPLICA);
    failover_ends();
}

static void test_failover_words_in_any_order(void **state)
{
    const char *lacks =
        "ERR FAILOVER with force option requires both a timeout and target HOST and IP.";
    online(0, "10.0.0.5");
    assert_string_equal(ASKS(ADMIN_FAILOVER, "FORCE"), lacks);
    assert_string_equal(ASKS(ADMIN_FAILOVER, "TIMEOUT", "9", "FORCE"), lacks);
    assert_string_equal(ASKS(ADMIN_FAILOVER, "FORCE", "FORCE"), "ERR syntax error");
    assert_string_equal(ASKS(ADMIN_FAILOVER, "FORCE", "TIMEOUT", "9", "TO", "10.0.0.5", "7000"),
                        "");
    failover_ends();
}

/* It may have written what the one that asks has not. */
static void test_primary_does_not_take_over(void **state)
{
    seats[0]->takeover = true;
    memset(seats[0]->id, 'a', REPL_ID_SIZE);
    seats[0]->offset = 5;
    tell(0, &seats[0]->ask);
    assert_int_equal(answers, 1);
    assert_int_equal(seats[0]->answered, REPLICA_REFUSED);
    assert_string_equal(seats[0]->error, "ERR PSYNC FAILOVER can't be sent to a master.");
}

/* ---- a primary that has lost its data ---- */

static bool marker_is_there(void)
{
    return access("dump.rdb.replicas", F_OK) == 0;
}

/* Rounds until the helper has done what this one starts. */
/* With all that it has to write, which may take a busy disk a while. */
static void round_at(uint64_t now_us)
{
    repl_shell_round(shell, now_us);
    for (int tries = 0; tries == 0 || (shell->yield.marker.job && tries < 100); tries++) {
        usleep(100000);
        repl_shell_round(shell, now_us + 200000);
    }
}

static void replica_comes_online(void)
{
    struct config *config = config_copy(config_get());
    config->repl_diskless_sync_delay_s = 0;
    config_publish(config);
    seats[0]->eof = true;
    tell(0, &seats[0]->ask);
    repl_shell_round(shell, clock_now_us());
    news(SNAPSHOT_CUT, 0);
    news(SNAPSHOT_COMPLETE, 0);
    tell(0, &seats[0]->taken);
    atomic_store(&shared->replicas[0].state, REPL_REPLICA_ONLINE);
}

/* The process dies and is there again, without data. */
static void restart(void)
{
    tell(0, &seats[0]->gone);
    repl_shell_free(shell);
    keys = saves = 0;
    log_enabled = false;
    shell_begin();
}

static void test_marker(void **state)
{
    uint64_t now_us = clock_now_us() + 1000000;
    repl_shell_no_file(shell);
    assert_int_equal(refusals, 0);
    replica_comes_online();
    round_at(now_us);
    assert_false(marker_is_there()); /* there is nothing that could be lost */
    keys = 1;
    round_at(now_us += 1000000);
    assert_true(marker_is_there());
    saves = 1;
    round_at(now_us += 1000000);
    assert_true(marker_is_there());
    round_at(now_us += 11000000);
    assert_false(marker_is_there());
    tell(0, &seats[0]->gone);
}

static void test_restart_without_data(void **state)
{
    uint64_t now_us = clock_now_us() + 1000000;
    keys = 1;
    replica_comes_online();
    round_at(now_us);
    restart();
    repl_shell_no_file(shell);
    assert_int_equal(refusals, 1);
    round_at(now_us += 60000000);
    assert_true(marker_is_there());
    assert_int_equal(serves, 0);
    struct config *config = config_copy(config_get());
    config->empty_primary_restart = 1;
    config_publish(config);
    round_at(now_us += 1000000);
    assert_int_equal(serves, 1);
    assert_false(marker_is_there());
}

static void test_psync_admitted_before_the_refusal(void **state)
{
    host_refuse(NULL, true);
    tell(0, &seats[0]->ask);
    assert_int_equal(seats[0]->place, REPL_PLACE_NONE);
    tell(0, &seats[0]->gone);
}

static void test_marker_that_cannot_be_written(void **state)
{
    uint64_t now_us = clock_now_us() + 1000000;
    keys = 1;
    struct config *config = config_copy(config_get());
    free(config->db_filename);
    config->db_filename = strdup("not-there/dump.rdb");
    config_publish(config);
    replica_comes_online();
    round_at(now_us);
    assert_int_equal(mkdir("not-there", 0700), 0);
    round_at(now_us += 1000000);
    assert_int_not_equal(access("not-there/dump.rdb.replicas", F_OK), 0);
    round_at(now_us += 11000000);
    assert_int_equal(unlink("not-there/dump.rdb.replicas"), 0);
    assert_int_equal(rmdir("not-there"), 0);
    tell(0, &seats[0]->gone);
}

/* Also one whose memory was another's before. */
static void test_marker_follows_each_configuration(void **state)
{
    uint64_t now_us = clock_now_us() + 1000000;
    keys = 1;
    replica_comes_online();
    round_at(now_us);
    const struct config *seen = config_get();
    for (int i = 0; i < 1000 && (i == 0 || config_get() != seen); i++) {
        struct config *config = config_copy(config_get());
        free(config->db_filename);
        config->db_filename = strdup("other.rdb");
        config_publish(config);
        qsbr_quiescent();
        usleep(100);
    }
    round_at(now_us += 1000000);
    assert_int_equal(unlink("other.rdb.replicas"), 0);
    tell(0, &seats[0]->gone);
}

/* The file is there, and is read in between. */
static void file_loads(uint64_t now_us)
{
    struct links *links = links_new(&lcore, NULL);
    repl_shell_connect(shell, links, &lcore);
    repl_shell_loading(shell);
    round_at(now_us += 1000000);
    round_at(now_us += 11000000);
    assert_true(marker_is_there()); /* who knows whether it can be read */
    keys = 1;
    repl_shell_loaded(shell, "", -1, &(struct copy_history){0});
    round_at(now_us += 1000000);
    round_at(now_us += 11000000);
    links_free(links);
}

static void test_restart_with_a_file(void **state)
{
    uint64_t now_us = clock_now_us() + 1000000;
    keys = 1;
    replica_comes_online();
    round_at(now_us);
    restart();
    file_loads(now_us);
    assert_int_equal(refusals, 0);
    assert_false(marker_is_there());
}

/* Only who has lost all of it asks for the marker, so it is there in any case. */
static void test_restart_without_the_append_only_file(void **state)
{
    uint64_t now_us = clock_now_us() + 1000000;
    struct config *config = config_copy(config_get());
    config->appendonly = true;
    config_publish(config);
    keys = 1;
    replica_comes_online();
    round_at(now_us);
    restart();
    log_enabled = true;
    saves = 1;
    file_loads(now_us);
    assert_true(marker_is_there());
    restart();
    repl_shell_no_file(shell);
    assert_int_equal(refusals, 1);
}

/* repl_shell_free() frees only the seats that have a place, so the lcore must get the others back.
 */
static void test_seats_without_a_place_are_released_during_shutdown(void **state)
{
    tell(0, &seats[0]->ask);
    seats[1]->takeover = true;
    tell(1, &seats[1]->ask);
    assert_int_equal(seats[1]->place, REPL_PLACE_NONE);
    repl_shell_stop(shell);
    tell(2, &seats[2]->ask);
    tell(0, &seats[0]->gone);
    assert_int_equal(released, 0);
    tell(1, &seats[1]->gone);
    tell(2, &seats[2]->gone);
    assert_int_equal(released, 2);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

/* Seat 0 is a Valkey replica's first request, seat 1 its RDB channel and seat 2 its second PSYNC.
 * Meanwhile the backlog loses the snapshot's offset. */
static void dual_sync_begin(void)
{
    struct config *config = config_copy(config_get());
    config->repl_diskless_sync_delay_s = 0;
    config_publish(config);
    for (unsigned i = 0; i < SEATS; i++) {
        seats[i]->eof = true;
        seats[i]->dual = seats[i]->valkey = i != 1;
        seats[i]->card.port = 7000;
        strcpy(seats[i]->peer, "10.0.0.9");
    }
    tell(0, &seats[0]->ask);
    assert_int_equal(seats[0]->answered, REPLICA_DUAL);
    tell(0, &seats[0]->gone);
    seats[1]->card.rdb_channel = true;
    seats[1]->card.client_id = seats[2]->rdb_client_id = 42;
    tell(1, &seats[1]->ask);
    assert_true(in_valkey_format);
    news(SNAPSHOT_CUT, 0);
    assert_int_equal(atomic_load(&shared->waiting_psync), 1);
    for (unsigned i = 0; i < 100; i++)
        assert_true(byte_chain_append(chain, "0123456789", 10));
    byte_chain_trim(chain, 900);
    memcpy(seats[2]->id, snapshot_id, sizeof(snapshot_id));
    seats[2]->offset = 1;
}

static void test_the_log_is_kept_for_the_main_channel(void **state)
{
    dual_sync_begin();
    tell(1, &seats[1]->gone); /* a short snapshot can be sent before the second PSYNC */
    tell(2, &seats[2]->ask);
    assert_int_equal(seats[2]->answered, REPLICA_CONTINUE);
    assert_memory_equal(chain_reader_peek(&seats[2]->log).data, "0123456789", 10);
    assert_int_equal(atomic_load(&shared->waiting_psync), 0);
}

static void test_the_log_is_kept_only_for_repl_timeout(void **state)
{
    dual_sync_begin();
    repl_shell_round(shell, clock_now_us() + 61000000);
    assert_int_equal(atomic_load(&shared->waiting_psync), 0);
    tell(2, &seats[2]->ask);
    assert_int_equal(seats[2]->answered, REPLICA_DUAL);
}

static void test_the_log_is_kept_only_up_to_the_limit(void **state)
{
    dual_sync_begin();
    struct config *config = config_copy(config_get());
    config->client_output_limit[CLIENT_REPLICA].hard_bytes = 999;
    config_publish(config);
    repl_shell_round(shell, clock_now_us() + 1000000);
    assert_int_equal(atomic_load(&shared->waiting_psync), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_full_then_partial),
        TEST(test_failed_snapshot),
        TEST(test_the_log_is_kept_for_the_main_channel),
        TEST(test_the_log_is_kept_only_for_repl_timeout),
        TEST(test_the_log_is_kept_only_up_to_the_limit),
        TEST(test_pings),
        TEST(test_an_arrival_does_not_lower_the_good_replicas),
        TEST(test_no_ping_while_writes_are_held),
        TEST(test_failover_needs_an_address),
        TEST(test_no_other_role_while_failing_over),
        TEST(test_forced_failover_waits_for_writes),
        TEST(test_failover_words_in_any_order),
        TEST(test_primary_does_not_take_over),
        TEST(test_seats_without_a_place_are_released_during_shutdown),
        TEST(test_marker),
        TEST(test_restart_without_data),
        TEST(test_restart_with_a_file),
        TEST(test_psync_admitted_before_the_refusal),
        TEST(test_restart_without_the_append_only_file),
        TEST(test_marker_that_cannot_be_written),
        TEST(test_marker_follows_each_configuration)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
