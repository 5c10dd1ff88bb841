#include "supervisor.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include "config.h"

/* Opens systemd's end of the socket; name has the format of NOTIFY_SOCKET. */
static int supervisor_open(const char *name)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    assert_true(fd >= 0);
    strcpy(address.sun_path, name);
    if (name[0] == '@')
        address.sun_path[0] = '\0';
    socklen_t len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(name));
    assert_int_equal(bind(fd, (struct sockaddr *)&address, len), 0);
    assert_int_equal(setenv("NOTIFY_SOCKET", name, 1), 0);
    return fd;
}

static void expect(int fd, const char *want)
{
    char received[512] = "";
    assert_true(recv(fd, received, sizeof(received) - 1, MSG_DONTWAIT) > 0);
    assert_string_equal(received, want);
}

static void expect_nothing(int fd)
{
    char received[512];
    assert_true(recv(fd, received, sizeof(received), MSG_DONTWAIT) < 0);
}

static void lifecycle(int fd, int mode)
{
    char note[SUPERVISOR_NOTE_SIZE];
    assert_true(supervisor_begin(mode, note));
    assert_string_equal(note, "");
    supervisor_busy(1000, "Loading");
    expect(fd, "EXTEND_TIMEOUT_USEC=30000000\nSTATUS=Loading");
    supervisor_busy(1000 + SUPERVISOR_BUSY_US - 1, "Loading");
    expect_nothing(fd);
    supervisor_busy(1000 + SUPERVISOR_BUSY_US, "Loading");
    expect(fd, "EXTEND_TIMEOUT_USEC=30000000\nSTATUS=Loading");
    supervisor_ready();
    expect(fd, "READY=1\nSTATUS=Ready to accept connections");
    supervisor_stopping();
    expect(fd, "STOPPING=1\nSTATUS=Shutting down");
}

static void test_notifications(void **state)
{
    char path[64], name[64];
    snprintf(path, sizeof(path), "/tmp/supervisor_test.%d", getpid());
    snprintf(name, sizeof(name), "@supervisor_test.%d", getpid());
    int fd = supervisor_open(path);
    lifecycle(fd, SUPERVISED_SYSTEMD);
    close(fd);
    unlink(path);
    fd = supervisor_open(name);
    lifecycle(fd, SUPERVISED_AUTO);
    close(fd);
}

static void test_watchdog(void **state)
{
    char name[64], note[SUPERVISOR_NOTE_SIZE];
    snprintf(name, sizeof(name), "@supervisor_test.%d", getpid());
    int fd = supervisor_open(name);
    setenv("WATCHDOG_USEC", "4000", 1);
    assert_true(supervisor_begin(SUPERVISED_SYSTEMD, note));
    supervisor_alive(5000);
    expect(fd, "WATCHDOG=1");
    supervisor_alive(5999);
    expect_nothing(fd);
    supervisor_alive(6000);
    expect(fd, "WATCHDOG=1");
    setenv("WATCHDOG_PID", "-1", 1); /* the watchdog of another process */
    assert_true(supervisor_begin(SUPERVISED_SYSTEMD, note));
    supervisor_alive(9000);
    expect_nothing(fd);
    unsetenv("WATCHDOG_PID");
    unsetenv("WATCHDOG_USEC");
    assert_true(supervisor_begin(SUPERVISED_SYSTEMD, note));
    supervisor_alive(9000);
    expect_nothing(fd);
    close(fd);
}

static void test_without_a_supervisor(void **state)
{
    char name[64], note[SUPERVISOR_NOTE_SIZE];
    snprintf(name, sizeof(name), "@supervisor_test.%d", getpid());
    int fd = supervisor_open(name);
    assert_false(supervisor_begin(SUPERVISED_NO, note));
    assert_string_equal(note, "");
    supervisor_ready();
    supervisor_busy(1, "x");
    expect_nothing(fd);
    assert_false(supervisor_begin(SUPERVISED_UPSTART, note));
    assert_string_not_equal(note, "");
    close(fd);
    unsetenv("NOTIFY_SOCKET");
    assert_false(supervisor_begin(SUPERVISED_AUTO, note));
    assert_string_equal(note, "");
    assert_false(supervisor_begin(SUPERVISED_SYSTEMD, note));
    assert_non_null(strstr(note, "NOTIFY_SOCKET is not set"));
    setenv("NOTIFY_SOCKET", "x", 1);
    assert_false(supervisor_begin(SUPERVISED_AUTO, note));
    assert_non_null(strstr(note, "is not a socket address"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_notifications),
        cmocka_unit_test(test_watchdog),
        cmocka_unit_test(test_without_a_supervisor),
    };
    return cmocka_run_group_tests_name("supervisor", tests, NULL, NULL);
}
