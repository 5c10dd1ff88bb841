#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <grp.h>
#include <setjmp.h>
#include <cmocka.h>
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>
#include "check.h"
#include "bind_list.h"
#include "config.h"
#include "kernel_socket.h"
#include "metrics.h"
#include "startup_retry.h"
#include "test_exiting.h"
#include "test_folder.h"
#include "acceptor.h"

#define MAXCLIENTS 100
#define CLIENTS_MAX (MAXCLIENTS + LOCAL_CLIENTS_EXTRA) /* the test's lcores refuse none */

/* The acceptor with a side of lcores played by the test, all in one thread. */
static struct bench {
    struct test_folder folder;
    struct acceptor *acceptor;
    struct mailbox control, lcores[2];
    struct mailbox *lcore_list[2];
    int epoll_fd;
    /* What the lcores have seen. */
    struct local_socket *opened[4];
    struct mailbox *opened_on[4];
    unsigned opened_count;
} bench;

static void lcore_mail(struct mail *open, void *mailbox)
{
    if (bench.opened_count < 4) {
        bench.opened[bench.opened_count] = container_from(open, struct local_socket, open);
        bench.opened_on[bench.opened_count] = mailbox;
    }
    bench.opened_count++;
}

static uint32_t run_mail(void)
{
    return mailbox_run(&bench.control, NULL, 100) +
           mailbox_run(&bench.lcores[0], &bench.lcores[0], 100) +
           mailbox_run(&bench.lcores[1], &bench.lcores[1], 100);
}

/* Until nothing is to be done at once. */
static void run(void)
{
    struct epoll_event events[8];
    bool worked = true;
    while (worked) {
        int count = epoll_wait(bench.epoll_fd, events, 8, 0);
        for (int i = 0; i < count; i++) {
            struct control_source *source = events[i].data.ptr;
            source->ready(source, events[i].events);
        }
        worked = run_mail() > 0 || count > 0;
    }
}

static const char *socket_path(void)
{
    return test_path(&bench.folder, "s");
}

static struct acceptor *unix_acceptor_new(unsigned permissions, char err[256])
{
    struct acceptor_options options = {.path = socket_path(),
                                       .permissions = permissions,
                                       .epoll_fd = bench.epoll_fd,
                                       .control = &bench.control,
                                       .lcore_run = lcore_mail};
    err[0] = '\0';
    return acceptor_new(&options, err, 256);
}

/* -1: there is no room for another that waits to be accepted. */
static int client_try(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    strcpy(address.sun_path, socket_path());
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
    assert_true(fd >= 0);
    if (connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0)
        return fd;
    assert_int_equal(errno, EAGAIN);
    close(fd);
    return -1;
}

static int client_connect(void)
{
    int fd = client_try();
    assert_true(fd >= 0);
    return fd;
}

static void expect_read(int fd, const char *want)
{
    char got[128];
    ssize_t len = recv(fd, got, sizeof(got), 0);
    assert_int_equal(len, strlen(want));
    assert_memory_equal(got, want, strlen(want));
}

static int set_up(void **state)
{
    char err[256];
    memset(&bench, 0, sizeof(bench));
    test_folder_make(&bench.folder);
    metrics_attach(0);
    struct config *config = config_new();
    config->maxclients = MAXCLIENTS;
    config_publish(config);
    assert_true(mailbox_init(&bench.control));
    for (int i = 0; i < 2; i++) {
        assert_true(mailbox_init(&bench.lcores[i]));
        bench.lcore_list[i] = &bench.lcores[i];
    }
    bench.epoll_fd = epoll_create1(0);
    bench.acceptor = unix_acceptor_new(0, err);
    assert_non_null(bench.acceptor);
    acceptor_start(bench.acceptor, bench.lcore_list, 2);
    return 0;
}

static int tear_down(void **state)
{
    acceptor_free(bench.acceptor);
    close(bench.epoll_fd);
    mailbox_fini(&bench.control);
    for (int i = 0; i < 2; i++)
        mailbox_fini(&bench.lcores[i]);
    test_folder_remove(&bench.folder);
    config_unpublish();
    return 0;
}

/* ---- clients ---- */

static int loopback_port(int fd)
{
    struct sockaddr_in address;
    socklen_t len = sizeof(address);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &len), 0);
    return ntohs(address.sin_port);
}

/* A socket on an address that no other process uses, nor its port. */
static int loopback_take(struct acceptor_options *options)
{
    static char address[32];
    snprintf(address, sizeof(address), "127.%d.%d.7", 1 + getpid() / 256 % 250, getpid() % 256);
    int taken = kernel_socket_listen(address, 0);
    assert_true(taken >= 0);
    *options = (struct acceptor_options){.address = address,
                                         .port = (uint16_t)loopback_port(taken),
                                         .epoll_fd = bench.epoll_fd,
                                         .control = &bench.control,
                                         .lcore_run = lcore_mail};
    return taken;
}

/* -1: nobody listens there. */
static int loopback_connect(const struct acceptor_options *options)
{
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons(options->port),
                             .sin_addr.s_addr = inet_addr(options->address)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0)
        return fd;
    close(fd);
    return -1;
}

static void test_the_loopback_is_a_way_in(void **state)
{
    char err[256], name[64];
    struct acceptor_options options;
    int taken = loopback_take(&options);
    assert_null(acceptor_new(&options, err, sizeof(err)));
    assert_non_null(strstr(err, "Address already in use"));
    close(taken);
    struct acceptor *acceptor = acceptor_new(&options, err, sizeof(err));
    assert_non_null(acceptor);
    acceptor_start(acceptor, bench.lcore_list, 2);
    int fd = loopback_connect(&options);
    assert_true(fd >= 0);
    run();
    assert_int_equal(bench.opened_count, 1);
    snprintf(name, sizeof(name), "%s:%d", options.address, options.port);
    assert_string_equal(bench.opened[0]->name, name);
    snprintf(name, sizeof(name), "127.0.0.1:%d", loopback_port(fd));
    assert_string_equal(bench.opened[0]->peer, name);
    assert_true(bench.opened[0]->loopback);
    close(fd);
    acceptor_free(acceptor);
}

static void test_its_port_may_change(void **state)
{
    char err[256], name[64];
    struct acceptor_options before, after;
    close(loopback_take(&before));
    struct acceptor *acceptor = acceptor_new(&before, err, sizeof(err));
    assert_non_null(acceptor);
    acceptor_start(acceptor, bench.lcore_list, 2);
    int first = loopback_connect(&before), taken = loopback_take(&after);
    run();
    assert_false(acceptor_move(acceptor, &after, err, sizeof(err)));
    assert_non_null(strstr(err, "Address already in use"));
    assert_int_equal(loopback_connect(&before), -1);
    close(taken);
    assert_true(acceptor_move(acceptor, &after, err, sizeof(err)));
    int second = loopback_connect(&after);
    assert_true(second >= 0);
    assert_int_equal(send(first, "hello", 5, 0), 5); /* it stays */
    run();
    expect_read(bench.opened[0]->fd, "hello");
    assert_int_equal(bench.opened_count, 2);
    snprintf(name, sizeof(name), "%s:%d", after.address, after.port);
    assert_string_equal(bench.opened[1]->name, name);
    close(first);
    close(second);
    acceptor_free(acceptor);
}

static void expect_loopbacks(const char *bind, const char *want)
{
    struct bind_list list;
    char found[128] = "";
    bind_list_loopbacks(bind, &list);
    for (unsigned i = 0; i < list.count; i++)
        strcat(strcat(found, list.at[i].text), ",");
    assert_string_equal(found, want);
}

static void test_what_bind_names(void **state)
{
    expect_loopbacks("", "");
    expect_loopbacks("127.0.0.1 -::1", "127.0.0.1,::1,");
    expect_loopbacks("10.0.0.1 127.0.0.2", "127.0.0.2,");
    expect_loopbacks("* -::*", "127.0.0.1,::1,");
    expect_loopbacks("*", "127.0.0.1,::1,");
    expect_loopbacks("::*", "::1,");
    expect_loopbacks("0.0.0.0", "127.0.0.1,");
    expect_loopbacks("::", "::1,");
    expect_loopbacks("redis-1 fd77::1 - 1270.0.0.1", "");
}

/* The control thread neither reads the socket nor closes it before the lcore has released it. */
static void test_the_lcore_borrows_the_socket(void **state)
{
    int fd = client_connect();
    assert_int_equal(send(fd, "hello", 5, 0), 5);
    assert_int_equal(shutdown(fd, SHUT_WR), 0);
    run();
    assert_int_equal(bench.opened_count, 1);
    struct local_socket *socket = bench.opened[0];
    assert_string_equal(socket->name, socket_path());
    assert_string_equal(socket->peer, "");
    assert_true(fcntl(socket->fd, F_GETFL) & O_NONBLOCK);
    expect_read(socket->fd, "hello");
    assert_int_equal(send(socket->fd, "world", 5, 0), 5);
    assert_int_equal(acceptor_clients(bench.acceptor), 1);
    mail_post(socket->control, &socket->released);
    run();
    assert_int_equal(acceptor_clients(bench.acceptor), 0);
    expect_read(fd, "world");
    expect_read(fd, "");
    close(fd);
}

/* An lcore may stop without releasing a socket, or release it after the last mail was read. */
static void test_freed_with_clients(void **state)
{
    int fds[] = {client_connect(), client_connect()};
    run();
    assert_int_equal(bench.opened_count, 2);
    mail_post(&bench.control, &bench.opened[0]->released);
    acceptor_free(bench.acceptor);
    bench.acceptor = NULL;
    for (int i = 0; i < 2; i++) {
        expect_read(fds[i], "");
        close(fds[i]);
    }
}

static void test_clients_are_spread(void **state)
{
    int fds[4];
    for (int i = 0; i < 4; i++) {
        fds[i] = client_connect();
        run();
    }
    assert_int_equal(bench.opened_count, 4);
    for (int i = 0; i < 4; i++) {
        assert_ptr_equal(bench.opened_on[i], &bench.lcores[i % 2]);
        close(fds[i]);
    }
}

static void descriptors_allow(rlim_t count)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = limit.rlim_max < count ? limit.rlim_max : count;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

/* All of them come before the control thread looks once, and none waits for room. */
static void test_all_clients_come_at_once(void **state)
{
    static int fds[CLIENTS_MAX + 1];
    char text[16] = "";
    int fd = open("/proc/sys/net/core/somaxconn", O_RDONLY);
    if (fd < 0 || read(fd, text, sizeof(text) - 1) <= 0 || atoi(text) < CLIENTS_MAX)
        skip();
    close(fd);
    descriptors_allow(4096);
    for (int i = 0; i < CLIENTS_MAX; i++)
        fds[i] = client_connect();
    fds[CLIENTS_MAX] = client_try();
    run();
    assert_int_equal(acceptor_clients(bench.acceptor), CLIENTS_MAX);
    for (int i = 0; i <= CLIENTS_MAX; i++)
        close(fds[i]);
}

static void test_one_client_too_many(void **state)
{
    static int fds[CLIENTS_MAX + 1];
    descriptors_allow(4096);
    for (int i = 0; i <= CLIENTS_MAX; i++) {
        fds[i] = client_connect();
        run();
    }
    assert_int_equal(acceptor_clients(bench.acceptor), CLIENTS_MAX);
    expect_read(fds[CLIENTS_MAX], "-ERR max number of clients reached\r\n");
    expect_read(fds[CLIENTS_MAX], "");
    for (int i = 0; i <= CLIENTS_MAX; i++)
        close(fds[i]);
}

/* Without descriptors the listener rests until the next tick. */
static void test_no_descriptors_left(void **state)
{
    struct rlimit limit, low;
    int fd = client_connect();
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    low = limit;
    low.rlim_cur = 3;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &low), 0);
    run();
    assert_int_equal(bench.opened_count, 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    run();
    assert_int_equal(bench.opened_count, 0);
    acceptor_tick(bench.acceptor, 1);
    run();
    assert_int_equal(bench.opened_count, 1);
    close(fd);
}

/* ---- the socket file ---- */

static unsigned socket_mode(void)
{
    struct stat file;
    assert_int_equal(lstat(socket_path(), &file), 0);
    assert_true(S_ISSOCK(file.st_mode));
    return file.st_mode & 0777;
}

static void test_a_stale_socket_is_replaced_and_a_live_one_not(void **state)
{
    char err[256], want[256];
    assert_null(unix_acceptor_new(0, err));
    snprintf(want, sizeof(want),
             "can't listen on unixsocket '%s': another process is listening on it", socket_path());
    assert_string_equal(err, want);
    acceptor_free(bench.acceptor);
    assert_int_not_equal(access(socket_path(), F_OK), 0);
    /* What a process leaves that was killed. */
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    strcpy(address.sun_path, socket_path());
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    close(fd);
    bench.acceptor = unix_acceptor_new(0700, err);
    assert_non_null(bench.acceptor);
    assert_int_equal(socket_mode(), 0700);
}

/* As a killed process does until its memory is gone. */
static void test_one_that_still_listens_is_waited_for(void **state)
{
    char err[256];
    int fd = unix_listen(test_path(&bench.folder, "d"), 0, NULL, err, sizeof(err));
    assert_true(fd >= 0);
    dying_begin();
    close(fd);
    fd = unix_listen(test_path(&bench.folder, "d"), 0, NULL, err, sizeof(err));
    assert_true(fd >= 0);
    close(fd);
    assert_int_equal(dying, 0);
}

static void test_an_abandoned_start_deletes_only_its_own_socket(void **state)
{
    char err[256];
    const char *file = test_path(&bench.folder, "file"), *other = test_path(&bench.folder, "other");
    const char *own = test_path(&bench.folder, "own");
    test_file_write(file, "data", 4);
    int other_fd = unix_listen(other, 0, NULL, err, sizeof(err));
    int own_fd = unix_listen(own, 0, NULL, err, sizeof(err));
    unix_listen_abandon(file);
    unix_listen_abandon(other);
    unix_listen_abandon(own);
    assert_int_equal(access(file, F_OK) | access(other, F_OK), 0);
    assert_int_equal(access(own, F_OK), -1);
    assert_int_equal(close(other_fd) | close(own_fd), 0);
}

static void test_group(void **state)
{
    char err[256];
    struct stat file;
    const char *path = test_path(&bench.folder, "grouped");
    assert_int_equal(unix_listen(path, 0, "no such group", err, sizeof(err)), -1);
    assert_string_equal(err, "can't set unixsocketgroup 'no such group': no such group");
    assert_int_equal(stat(path, &file), -1);
    /* Root may choose any group, except in a user namespace. */
    const struct group *group = getgrgid(geteuid() == 0 ? 1 : getegid());
    if (!group)
        skip();
    char name[64];
    gid_t id = group->gr_gid;
    snprintf(name, sizeof(name), "%s", group->gr_name);
    int fd = unix_listen(path, 0770, name, err, sizeof(err));
    if (fd < 0 && strstr(err, strerror(EINVAL)))
        skip();
    assert_true(fd >= 0);
    assert_int_equal(stat(path, &file), 0);
    assert_int_equal(file.st_gid, id);
    close(fd);
}

static void test_permissions(void **state)
{
    char err[256];
    mode_t mask = umask(022);
    assert_int_equal(socket_mode(), 0777 & ~mask);
    acceptor_free(bench.acceptor);
    bench.acceptor = unix_acceptor_new(0777, err);
    umask(mask);
    assert_non_null(bench.acceptor);
    assert_int_equal(socket_mode(), 0777);
}

static void test_other_files_are_left_alone(void **state)
{
    char err[256];
    acceptor_free(bench.acceptor);
    test_file_write(socket_path(), "mine", 4);
    bench.acceptor = unix_acceptor_new(0, err);
    assert_null(bench.acceptor);
    assert_non_null(strstr(err, "a file with that name exists and is not a socket"));
    assert_int_equal(unlink(socket_path()), 0);
    bench.acceptor = unix_acceptor_new(0, err);
    assert_non_null(bench.acceptor);
    /* Somebody has put another file there meanwhile. */
    assert_int_equal(unlink(socket_path()), 0);
    test_file_write(socket_path(), "mine", 4);
    acceptor_stop(bench.acceptor);
    assert_int_equal(access(socket_path(), F_OK), 0);
}

static void test_impossible_paths(void **state)
{
    char err[256];
    char path[200];
    memset(path, 'a', sizeof(path));
    path[108] = '\0';
    assert_int_equal(unix_listen(path, 0, NULL, err, sizeof(err)), -1);
    assert_non_null(strstr(err, "the path is longer than 107 bytes"));
    assert_int_equal(unix_listen("/no/such/folder/s", 0, NULL, err, sizeof(err)), -1);
    assert_string_equal(err, "can't listen on unixsocket '/no/such/folder/s': No such file or "
                             "directory");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_the_lcore_borrows_the_socket),
        TEST(test_the_loopback_is_a_way_in),
        TEST(test_its_port_may_change),
        TEST(test_what_bind_names),
        TEST(test_freed_with_clients),
        TEST(test_clients_are_spread),
        TEST(test_all_clients_come_at_once),
        TEST(test_one_client_too_many),
        TEST(test_no_descriptors_left),
        TEST(test_a_stale_socket_is_replaced_and_a_live_one_not),
        TEST(test_one_that_still_listens_is_waited_for),
        TEST(test_an_abandoned_start_deletes_only_its_own_socket),
        TEST(test_group),
        TEST(test_permissions),
        TEST(test_other_files_are_left_alone),
        TEST(test_impossible_paths),
    };
    return cmocka_run_group_tests_name("acceptor", tests, NULL, NULL);
}
