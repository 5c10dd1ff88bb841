#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include "admin_mail.h"
#include "check.h"
#include "clock.h"
#include "cluster_shell.h"
#include "config.h"
#include "control.h"
#include "local_mail.h"
#include "log.h"
#include "metrics.h"
#include "qsbr.h"
#include "test_folder.h"

/* A control thread, and a thread that plays an lcore: it echoes what clients of the unix socket
 * send, and ends when it is asked to. */
static struct bench {
    struct test_folder folder;
    struct control *control;
    struct mailbox lcore;
    struct mailbox *lcores[1];
    pthread_t control_thread, lcore_thread;
    _Atomic(bool) lcore_stop, lcore_stopped, lcore_hangs;
    _Atomic(uint32_t) ticks;
    _Atomic(const char *) why;
    _Atomic(const char *) script; /* that keeps the data set from being saved */
    _Atomic(uint32_t) orders;
    _Atomic(int) file; /* enum control_end_file */
    /* Answers to requests. */
    _Atomic(uint32_t) answers;
    char error[ADMIN_ERROR_SIZE];
} bench;

/* ---- the lcore ---- */

/* Echoes until the client's end of file, so the clients are served one after another. */
static void echo_mail(struct mail *open, void *worker)
{
    struct local_socket *socket = container_from(open, struct local_socket, open);
    uint8_t bytes[8192];
    ssize_t got;
    CHECK(fcntl(socket->fd, F_SETFL, 0) == 0);
    while ((got = recv(socket->fd, bytes, sizeof(bytes), 0)) > 0 &&
           send(socket->fd, bytes, (size_t)got, MSG_NOSIGNAL) == got)
        continue;
    mail_post(socket->control, &socket->released);
}

static void *lcore_main(void *arg)
{
    while (!atomic_load(&bench.lcore_stop)) {
        if (mailbox_run(&bench.lcore, NULL, 64) > 0)
            continue;
        struct pollfd p = {.fd = bench.lcore.event_fd, .events = POLLIN};
        if (mailbox_sleep_begin(&bench.lcore) && !atomic_load(&bench.lcore_stop))
            poll(&p, 1, -1);
        mailbox_sleep_end(&bench.lcore);
    }
    while (mailbox_run(&bench.lcore, NULL, 64) > 0)
        ;
    atomic_store(&bench.lcore_stopped, true);
    return NULL;
}

/* ---- the control thread ---- */

static void on_stopping(void *arg, const char *why)
{
    assert_ptr_equal(arg, &bench);
    atomic_store(&bench.why, why);
    if (atomic_load(&bench.lcore_hangs))
        return;
    atomic_store(&bench.lcore_stop, true);
    mailbox_wake(&bench.lcore);
}

static bool on_stopped(void *arg)
{
    return atomic_load(&bench.lcore_stopped);
}

static void on_tick(void *arg, uint64_t now_us)
{
    atomic_fetch_add(&bench.ticks, 1);
}

static void on_save_order(void *arg, struct last_save *save)
{
    atomic_fetch_add(&bench.orders, 1);
    if (!save->over)
        return;
    save->mail.run = save->saved;
    mail_post(save->control, &save->mail);
}

static const char *on_script(void *arg)
{
    return atomic_load(&bench.script);
}

static void *control_main(void *arg)
{
    qsbr_register();
    metrics_attach(LCORES_MAX - 1);
    control_run(bench.control);
    qsbr_unregister();
    return NULL;
}

static void bench_start_with(const char *config_path, struct control_end_host end)
{
    char err[CONTROL_ERROR_SIZE];
    struct control_options options = {.config_path = config_path,
                                      .local_lcore_run = echo_mail,
                                      .end = end,
                                      .stopping = on_stopping,
                                      .stopped = on_stopped,
                                      .tick = on_tick,
                                      .arg = &bench};
    bench.control = control_new(&options, err);
    if (!bench.control)
        fail_msg("%s", err);
    control_lcores_set(bench.control, bench.lcores, 1);
    assert_int_equal(pthread_create(&bench.lcore_thread, NULL, lcore_main, NULL), 0);
    assert_int_equal(pthread_create(&bench.control_thread, NULL, control_main, NULL), 0);
}

static void bench_start(const char *config_path)
{
    bench_start_with(config_path, (struct control_end_host){.save_order = NULL});
}

/* Waits for the end that something else has asked for. */
static void bench_join(void)
{
    pthread_join(bench.control_thread, NULL);
    atomic_store(&bench.lcore_stop, true);
    mailbox_wake(&bench.lcore);
    pthread_join(bench.lcore_thread, NULL);
    control_free(bench.control);
    bench.control = NULL;
}

static int set_up(void **state)
{
    char err[CONFIG_ERROR_SIZE];
    memset(&bench, 0, sizeof(bench));
    test_folder_make(&bench.folder);
    assert_true(mailbox_init(&bench.lcore));
    bench.lcores[0] = &bench.lcore;
    struct config *config = config_new();
    struct slice path = slice_str(test_path(&bench.folder, "s"));
    assert_true(config_set(config, slice_str("unixsocket"), &path, 1, true, err));
    config_publish(config);
    return 0;
}

static int tear_down(void **state)
{
    config_unpublish();
    mailbox_fini(&bench.lcore);
    test_folder_remove(&bench.folder);
    return 0;
}

/* ---- requests ---- */

static void on_answer(struct mail *mail, void *receiver)
{
    struct admin_request *request = container_from(mail, struct admin_request, mail);
    assert_int_equal(request->session_id, 7);
    strcpy(bench.error, request->error);
    admin_request_free(request);
    atomic_fetch_add(&bench.answers, 1);
}

static void ask(enum admin_kind kind, const char *name, const char *value)
{
    struct slice words[2] = {slice_str(name ? name : ""), slice_str(value ? value : "")};
    struct admin_request *request = admin_request_new(kind, words, name ? 2 : 0);
    assert_non_null(request);
    request->reply_to = &bench.lcore;
    request->reply = on_answer;
    request->session_id = 7;
    admin_request_post(control_mailbox(bench.control), request);
}

static void ask_and_wait(enum admin_kind kind, const char *name, const char *value)
{
    uint32_t before = atomic_load(&bench.answers);
    ask(kind, name, value);
    while (atomic_load(&bench.answers) == before)
        usleep(100);
}

static void test_requests_are_served(void **state)
{
    const char *path = test_path(&bench.folder, "a.conf");
    test_file_write(path, "# mine\n", 7);
    bench_start(path);
    ask_and_wait(ADMIN_CONFIG_SET, "timeout", "5");
    assert_string_equal(bench.error, "");
    ask_and_wait(ADMIN_CONFIG_SET, "timeout", "x");
    assert_string_equal(bench.error,
                        "ERR CONFIG SET failed (possibly related to argument 'timeout') - "
                        "argument couldn't be parsed into an integer");
    ask_and_wait(ADMIN_CONFIG_REWRITE, NULL, NULL);
    assert_string_equal(bench.error, "");
    ask_and_wait(ADMIN_CONFIG_RESETSTAT, NULL, NULL);
    ask_and_wait(ADMIN_MEMORY_PURGE, NULL, NULL);
    ask_and_wait(ADMIN_MALLOC_STATS, NULL, NULL);
    assert_string_equal(bench.error, "");
    control_stop(bench.control, "test");
    bench_join();
    assert_int_equal(config_get()->timeout_s, 5);
    char *text = test_file_read(test_path(&bench.folder, "a.conf"));
    assert_non_null(strstr(text, "# mine\n# Generated by CONFIG REWRITE\n"));
    assert_non_null(strstr(text, "\ntimeout 5\n"));
    free(text);
}

static _Atomic(bool) reader_reads, reader_goes_on;

/* An lcore in the middle of a round, in which it goes by the old configuration. */
static void *reader_main(void *arg)
{
    qsbr_register();
    atomic_store(&reader_reads, true);
    while (!atomic_load(&reader_goes_on))
        usleep(100);
    qsbr_unregister();
    return NULL;
}

static void test_config_set_is_answered_once_in_effect(void **state)
{
    pthread_t reader;
    atomic_store(&reader_reads, false);
    atomic_store(&reader_goes_on, false);
    assert_int_equal(pthread_create(&reader, NULL, reader_main, NULL), 0);
    while (!atomic_load(&reader_reads))
        usleep(100);
    bench_start(NULL);
    ask(ADMIN_CONFIG_SET, "timeout", "5");
    ask_and_wait(ADMIN_MEMORY_PURGE, NULL, NULL); /* served behind it */
    ask(ADMIN_CONFIG_SET, "timeout", "6");
    uint32_t ticks = atomic_load(&bench.ticks);
    while (atomic_load(&bench.ticks) < ticks + 2)
        usleep(1000);
    assert_int_equal(atomic_load(&bench.answers), 1);
    atomic_store(&reader_goes_on, true);
    while (atomic_load(&bench.answers) < 3)
        usleep(100);
    pthread_join(reader, NULL);
    control_stop(bench.control, "test");
    bench_join();
}

/* Many at once stand in line, and an end amid them drops the rest. */
static void test_rewrites_in_a_row(void **state)
{
    const char *path = test_path(&bench.folder, "a.conf");
    test_file_write(path, "", 0);
    bench_start(path);
    for (int i = 0; i < 20; i++)
        ask(ADMIN_CONFIG_REWRITE, NULL, NULL);
    while (atomic_load(&bench.answers) < 20)
        usleep(100);
    assert_string_equal(bench.error, "");
    for (int i = 0; i < 20; i++)
        ask(ADMIN_CONFIG_REWRITE, NULL, NULL);
    control_stop(bench.control, "test");
    bench_join();
}

static void test_rewriting_needs_a_file(void **state)
{
    bench_start(NULL);
    ask_and_wait(ADMIN_CONFIG_REWRITE, NULL, NULL);
    assert_string_equal(bench.error, "ERR The server is running without a config file");
    control_stop(bench.control, "test");
    bench_join();
}

static void test_shutdown_ends_without_an_answer(void **state)
{
    bench_start(NULL);
    ask(ADMIN_SHUTDOWN, NULL, NULL);
    bench_join();
    assert_string_equal(atomic_load(&bench.why), "SHUTDOWN");
    assert_int_equal(atomic_load(&bench.answers), 0);
    assert_int_not_equal(access(test_path(&bench.folder, "s"), F_OK), 0);
}

/* ---- the end ---- */

static void signal_and_wait(uint32_t orders)
{
    assert_int_equal(kill(getpid(), SIGTERM), 0);
    while (atomic_load(&bench.orders) < orders)
        usleep(100);
}

static void test_a_script_is_in_the_way(void **state)
{
    static const char busy[] = "BUSY it runs";
    char err[CONFIG_ERROR_SIZE];
    struct config *config = config_copy(config_get());
    struct slice points = slice_str("3600 1");
    assert_true(config_set(config, slice_str("save"), &points, 1, true, err));
    config_publish(config);
    atomic_store(&bench.script, "");
    bench_start_with(NULL, (struct control_end_host){on_save_order, on_script, .file = NULL});
    signal_and_wait(1);
    ask(ADMIN_SHUTDOWN, "save", "force");
    ask_and_wait(ADMIN_MEMORY_PURGE, NULL, NULL);
    assert_int_equal(atomic_load(&bench.answers), 1);
    atomic_store(&bench.script, busy);
    while (atomic_load(&bench.answers) < 2)
        usleep(100);
    assert_string_equal(bench.error, busy);
    assert_int_equal(atomic_load(&bench.orders), 1); /* the signal's counts still */
    ask_and_wait(ADMIN_SHUTDOWN, "abort", "");
    assert_string_equal(bench.error, "");
    signal_and_wait(3);
    assert_null(atomic_load(&bench.why));
    ask(ADMIN_SHUTDOWN, "nosave", "");
    bench_join();
    assert_string_equal(atomic_load(&bench.why), "SHUTDOWN");
    assert_int_equal(atomic_load(&bench.orders), 3);
}

static enum control_end_file on_file(void *arg)
{
    return (enum control_end_file)atomic_load(&bench.file);
}

static void file_begin(void)
{
    atomic_store(&bench.file, CONTROL_FILE_GROWS);
    bench_start_with(NULL, (struct control_end_host){.file = on_file});
    ask(ADMIN_SHUTDOWN, NULL, NULL);
    ask_and_wait(ADMIN_MEMORY_PURGE, NULL, NULL);
    assert_null(atomic_load(&bench.why));
}

/* Without the data set in it the next start would find none. */
static void test_an_append_only_file_that_is_not_there_yet(void **state)
{
    file_begin();
    atomic_store(&bench.file, CONTROL_FILE_FAILED);
    while (atomic_load(&bench.answers) < 2)
        usleep(100);
    assert_string_equal(bench.error, "ERR Errors trying to SHUTDOWN. Check logs.");
    atomic_store(&bench.file, CONTROL_FILE_GROWS);
    ask(ADMIN_SHUTDOWN, NULL, NULL);
    ask_and_wait(ADMIN_MEMORY_PURGE, NULL, NULL);
    assert_null(atomic_load(&bench.why));
    atomic_store(&bench.file, CONTROL_FILE_WHOLE);
    bench_join();
    assert_string_equal(atomic_load(&bench.why), "SHUTDOWN");
}

static void test_force_does_not_wait_for_the_file(void **state)
{
    file_begin();
    ask(ADMIN_SHUTDOWN, "force", "");
    bench_join();
    assert_string_equal(atomic_load(&bench.why), "SHUTDOWN");
}

/* It can hold nothing, and a saved data set is as good. */
static void test_an_append_only_file_that_cannot_be_opened(void **state)
{
    atomic_store(&bench.file, CONTROL_FILE_CLOSED);
    bench_start_with(NULL, (struct control_end_host){on_save_order, on_script, .file = on_file});
    ask_and_wait(ADMIN_SHUTDOWN, NULL, NULL);
    assert_string_equal(bench.error, "ERR Errors trying to SHUTDOWN. Check logs.");
    assert_int_equal(atomic_load(&bench.orders), 0);
    ask(ADMIN_SHUTDOWN, "save", "");
    while (atomic_load(&bench.orders) < 1)
        usleep(100);
    ask(ADMIN_SHUTDOWN, "nosave", "");
    bench_join();
}

static void end_by_sigterm(const char *save, const char *words)
{
    char err[CONFIG_ERROR_SIZE];
    struct config *config = config_copy(config_get());
    struct slice points = slice_str(save), how = slice_str(words);
    assert_true(config_set(config, slice_str("save"), &points, 1, true, err));
    assert_true(config_set(config, slice_str("shutdown-on-sigterm"), &how, 1, true, err));
    config_publish(config);
    bench_start_with(NULL, (struct control_end_host){on_save_order, on_script, .file = NULL});
    assert_int_equal(kill(getpid(), SIGTERM), 0);
}

static void test_sigterm_without_saving(void **state)
{
    end_by_sigterm("3600 1", "nosave");
    bench_join();
    assert_string_equal(atomic_load(&bench.why), "SIGTERM");
    assert_int_equal(atomic_load(&bench.orders), 0);
}

static void test_sigterm_saves_without_points(void **state)
{
    end_by_sigterm("", "save");
    while (atomic_load(&bench.orders) < 1)
        usleep(100);
    ask(ADMIN_SHUTDOWN, "nosave", "");
    bench_join();
}

static void test_signals_end_it(void **state)
{
    static const struct {
        int signal;
        const char *why;
    } rows[] = {{SIGTERM, "SIGTERM"}, {SIGINT, "SIGINT"}};
    for (size_t i = 0; i < count_of(rows); i++) {
        atomic_store(&bench.lcore_stop, false);
        atomic_store(&bench.lcore_stopped, false);
        atomic_store(&bench.why, NULL);
        bench_start(NULL);
        assert_int_equal(kill(getpid(), SIGHUP), 0);
        assert_int_equal(kill(getpid(), SIGPIPE), 0);
        assert_int_equal(kill(getpid(), rows[i].signal), 0);
        while (!atomic_load(&bench.why))
            usleep(100);
        assert_int_equal(kill(getpid(), rows[i].signal), 0);
        bench_join();
        assert_string_equal(atomic_load(&bench.why), rows[i].why);
        /* The second one may have found nobody. */
        sigset_t set;
        struct timespec now = {0};
        sigemptyset(&set);
        sigaddset(&set, rows[i].signal);
        while (sigtimedwait(&set, NULL, &now) > 0)
            ;
    }
}

static void test_a_stop_before_the_run_counts(void **state)
{
    char err[CONTROL_ERROR_SIZE];
    struct control_options options = {.stopping = on_stopping, .arg = &bench};
    bench.control = control_new(&options, err);
    assert_non_null(bench.control);
    control_stop(bench.control, "first");
    control_stop(bench.control, "second");
    ask(ADMIN_CONFIG_SET, "timeout", "5"); /* dropped: nobody is there to be answered */
    control_main(NULL);
    assert_string_equal(atomic_load(&bench.why), "first");
    assert_int_not_equal(config_get()->timeout_s, 5);
    control_free(bench.control);
}

static void test_an_lcore_that_hangs_is_not_waited_for_longer(void **state)
{
    atomic_store(&bench.lcore_hangs, true);
    bench_start(NULL);
    control_stop(bench.control, "test");
    bench_join();
    assert_string_equal(atomic_load(&bench.why), "test");
}

static void test_ticks(void **state)
{
    bench_start(NULL);
    while (atomic_load(&bench.ticks) < 3)
        usleep(1000);
    control_stop(bench.control, "test");
    bench_join();
}

static void test_no_socket_no_control(void **state)
{
    char err[CONTROL_ERROR_SIZE];
    struct control_options options = {0};
    test_file_write(test_path(&bench.folder, "s"), "", 0);
    assert_null(control_new(&options, err));
    assert_non_null(strstr(err, "a file with that name exists and is not a socket"));
}

/* ---- a cluster node ---- */

#define PRIMARY_ID "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define REPLICA_ID "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static uint64_t no_keys(void *arg)
{
    return 0;
}

static void on_refuse(void *refused, bool refuses)
{
    *(bool *)refused = refuses;
}

/* The lcores serve clients before control_run() is called. */
static void test_an_empty_primary_refuses_clients_before_the_run(void **state)
{
    static const char nodes[] =
        PRIMARY_ID " 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-16383\n" REPLICA_ID
                   " 10.0.0.2:6379@16379 slave " PRIMARY_ID " 0 0 1 connected\n"
                   "vars currentEpoch 1 lastVoteEpoch 0\n";
    static struct cluster_shared shared;
    char err[CONTROL_ERROR_SIZE];
    bool refused = false;
    struct config *config = config_copy(config_get());
    struct slice path = slice_str(test_path(&bench.folder, "nodes.conf"));
    test_file_write(test_path(&bench.folder, "nodes.conf"), nodes, sizeof(nodes) - 1);
    assert_true(config_set(config, slice_str("cluster-config-file"), &path, 1, true, err));
    config->cluster_enabled = true;
    config->cluster_bus_port_protected_mode = false;
    qsbr_register();
    config_publish(config);
    const struct cluster_host host = {
        .arg = &refused, .shared = &shared, .key_count = no_keys, .refuse = on_refuse};
    struct control *control = control_new(&(struct control_options){.cluster = &host}, err);
    if (!control)
        fail_msg("%s", err);
    control_no_file(control);
    control_free(control);
    qsbr_unregister();
    assert_true(refused);
}

/* ---- the unix socket ---- */

static int client_connect(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    strcpy(address.sun_path, test_path(&bench.folder, "s"));
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    CHECK(fd >= 0);
    CHECK(connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0);
    return fd;
}

#define ECHO_CLIENTS 8
#define ECHO_BYTES (1 << 20)

/* Sends and reads at once, so that both directions fill up. */
static void *echo_client(void *arg)
{
    int fd = client_connect();
    uint8_t bytes[8192];
    size_t sent = 0, taken = 0;
    while (taken < ECHO_BYTES) {
        struct pollfd p = {.fd = fd, .events = POLLIN | (sent < ECHO_BYTES ? POLLOUT : 0)};
        poll(&p, 1, -1);
        if (p.revents & POLLOUT) {
            for (size_t i = 0; i < sizeof(bytes); i++)
                bytes[i] = (uint8_t)((sent + i) * 31 >> 3);
            ssize_t put = send(fd, bytes, sizeof(bytes), MSG_DONTWAIT);
            sent += put > 0 ? (size_t)put : 0;
        }
        if (p.revents & POLLIN) {
            ssize_t got = recv(fd, bytes, sizeof(bytes), MSG_DONTWAIT);
            for (ssize_t i = 0; i < got; i++)
                CHECK(bytes[i] == (uint8_t)((taken + (size_t)i) * 31 >> 3));
            taken += got > 0 ? (size_t)got : 0;
        }
    }
    shutdown(fd, SHUT_WR);
    while (recv(fd, bytes, sizeof(bytes), 0) > 0)
        taken++;
    CHECK(taken >= ECHO_BYTES);
    close(fd);
    return NULL;
}

/* Clients that hang up at once, amid their bytes. */
static void *rude_client(void *arg)
{
    static const uint8_t bytes[30000];
    for (int i = 0; i < 100; i++) {
        int fd = client_connect();
        (void)!send(fd, bytes, (size_t)(i * 300), MSG_DONTWAIT);
        close(fd);
    }
    return NULL;
}

static void test_clients_of_the_unix_socket(void **state)
{
    pthread_t clients[ECHO_CLIENTS], rude;
    bench_start(NULL);
    assert_int_equal(pthread_create(&rude, NULL, rude_client, NULL), 0);
    for (int i = 0; i < ECHO_CLIENTS; i++)
        assert_int_equal(pthread_create(&clients[i], NULL, echo_client, NULL), 0);
    for (int i = 0; i < ECHO_CLIENTS; i++)
        pthread_join(clients[i], NULL);
    pthread_join(rude, NULL);
    control_stop(bench.control, "test");
    bench_join();
}

/* `ulimit -f`: the write fails, the process goes on. */
static void test_a_file_may_be_too_large(void **state)
{
    struct rlimit before, small;
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    small = before;
    small.rlim_cur = 4;
    const char *path = test_path(&bench.folder, "log");
    int fd = open(path, O_WRONLY | O_CREAT, 0600);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
    assert_int_equal(write(fd, "1234", 4), 4);
    ssize_t more = write(fd, "5", 1);
    int why = errno;
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    close(fd);
    assert_int_equal(more, -1);
    assert_int_equal(why, EFBIG);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_a_file_may_be_too_large),
        TEST(test_requests_are_served),
        TEST(test_config_set_is_answered_once_in_effect),
        TEST(test_rewrites_in_a_row),
        TEST(test_rewriting_needs_a_file),
        TEST(test_shutdown_ends_without_an_answer),
        TEST(test_an_append_only_file_that_is_not_there_yet),
        TEST(test_an_append_only_file_that_cannot_be_opened),
        TEST(test_force_does_not_wait_for_the_file),
        TEST(test_a_script_is_in_the_way),
        TEST(test_sigterm_without_saving),
        TEST(test_sigterm_saves_without_points),
        TEST(test_signals_end_it),
        TEST(test_a_stop_before_the_run_counts),
        TEST(test_an_lcore_that_hangs_is_not_waited_for_longer),
        TEST(test_ticks),
        TEST(test_no_socket_no_control),
        TEST(test_an_empty_primary_refuses_clients_before_the_run),
        TEST(test_clients_of_the_unix_socket),
    };
    control_signals_setup(); /* before the first thread */
    clock_init();
    return cmocka_run_group_tests_name("control", tests, NULL, NULL);
}
