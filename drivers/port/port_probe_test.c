/* What a user without rights is told. Needs root, to give it up. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include "check.h"
#include "startup_retry.h"
#include "port_probe.h"
#include "test_netns.h"

#define NOBODY 65534
#define SOON_MS (STARTUP_RETRY_MS / 2)

/* As nobody: true when the sentence contains expected; NULL: when there is none. */
static bool nobody_is_told(const char *nic, const char *expected)
{
    pid_t child = fork();
    if (child == 0) {
        struct port_spec spec;
        char err[PROBE_ERROR_SIZE] = "";
        CHECK(setgid(NOBODY) == 0 && setuid(NOBODY) == 0);
        CHECK(port_spec_parse(nic, &spec, err));
        bool passed = port_probe(&spec, 1500, err);
        printf("%s\n", err);
        fflush(stdout);
        _exit(expected == NULL ? !passed : passed || strstr(err, expected) == NULL);
    }
    int status;
    CHECK(waitpid(child, &status, 0) == child);
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

/* As nobody: whether the node waits for somebody to give the port up. */
static bool nobody_waits(const char *nic)
{
    pid_t child = fork();
    if (child == 0) {
        struct port_spec spec;
        struct timespec from, to;
        CHECK(setgid(NOBODY) == 0 && setuid(NOBODY) == 0);
        CHECK(port_spec_parse(nic, &spec, (char[PORT_SPEC_ERROR_SIZE]){0}));
        clock_gettime(CLOCK_MONOTONIC, &from);
        port_await(&spec);
        clock_gettime(CLOCK_MONOTONIC, &to);
        _exit((to.tv_sec - from.tv_sec) * 1000 + (to.tv_nsec - from.tv_nsec) / 1000000 < SOON_MS
                  ? 0
                  : 1);
    }
    int status;
    CHECK(waitpid(child, &status, 0) == child);
    return !WIFEXITED(status) || WEXITSTATUS(status) != 0;
}

static void test_permissions(void **state)
{
    char folder[] = "/tmp/slotwire-probe-XXXXXX";
    char nic[64];
    assert_non_null(mkdtemp(folder));
    assert_true(nobody_is_told("tap:swt0", "run as root or with CAP_NET_ADMIN"));
    test_run("ip link add swv0 type veth peer name swv1");
    assert_true(nobody_is_told("af_packet:swv0", "run as root or with CAP_NET_RAW"));
    assert_true(nobody_is_told("af_xdp:swv0", "run as root or with CAP_NET_RAW"));
    snprintf(nic, sizeof(nic), "vhost:%s/v", folder);
    assert_true(
        nobody_is_told(nic, "no permission to create a socket in that directory (fix: choose a"));
    snprintf(nic, sizeof(nic), "virtio-user:%s/v", folder);
    assert_true(nobody_is_told(nic, "no permission to connect to the socket"));
    assert_int_equal(chmod(folder, 0777), 0);
    snprintf(nic, sizeof(nic), "vhost:%s/v", folder);
    assert_true(nobody_is_told(nic, NULL));
    assert_int_equal(rmdir(folder), 0);
}

static void test_stale_socket(void **state)
{
    char folder[] = "/tmp/slotwire-probe-XXXXXX";
    char path[64];
    char nic[80];
    char err[PROBE_ERROR_SIZE];
    struct port_spec spec;
    assert_non_null(mkdtemp(folder));
    snprintf(path, sizeof(path), "%s/v.sock", folder);
    snprintf(nic, sizeof(nic), "vhost:%s", path);
    /* As a killed process leaves it. */
    test_run("python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind(\"%s\")'", path);
    assert_int_equal(access(path, F_OK), 0);
    assert_true(port_spec_parse(nic, &spec, err));
    assert_true(port_probe(&spec, 1500, err));
    assert_int_not_equal(access(path, F_OK), 0);
    assert_int_equal(rmdir(folder), 0);
}

static bool is_told(const char *nic, const char *expected)
{
    struct port_spec spec;
    char err[PROBE_ERROR_SIZE] = "";
    assert_true(port_spec_parse(nic, &spec, err));
    return !port_probe(&spec, 1500, err) && strstr(err, expected) != NULL;
}

/* Whether it is used cannot be seen, and waiting would not help. */
static void test_socket_of_another_user(void **state)
{
    char folder[] = "/tmp/slotwire-probe-XXXXXX";
    char path[64];
    char nic[80];
    assert_non_null(mkdtemp(folder));
    snprintf(path, sizeof(path), "%s/v.sock", folder);
    snprintf(nic, sizeof(nic), "vhost:%s", path);
    test_run("python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind(\"%s\")'", path);
    assert_false(nobody_waits(nic));
    assert_int_equal(chmod(folder, 0777), 0);
    assert_int_equal(chmod(path, 0755), 0);
    assert_false(nobody_waits(nic));
    assert_true(
        nobody_is_told(nic, "this socket belongs to another user (fix: choose another path"));
    snprintf(nic, sizeof(nic), "vhost:%s/below", path);
    assert_false(nobody_waits(nic));
    assert_int_equal(unlink(path), 0);
    assert_int_equal(rmdir(folder), 0);
}

/* The driver's client does not wait for its server. */
static void test_memif_without_server(void **state)
{
    char folder[] = "/tmp/slotwire-probe-XXXXXX";
    char path[64];
    char nic[80];
    assert_non_null(mkdtemp(folder));
    snprintf(path, sizeof(path), "%s/m.sock", folder);
    snprintf(nic, sizeof(nic), "memif:%s", path);
    assert_true(is_told(nic, "the socket does not exist (fix: start the server side first"));
    test_run("python3 -c 'import socket as s; s.socket(s.AF_UNIX, s.SOCK_SEQPACKET).bind(\"%s\")'",
             path);
    assert_true(is_told(nic, "no process listens on this socket"));
    assert_int_equal(unlink(path), 0);
    assert_int_equal(rmdir(folder), 0);
}

/* What the machine shows of it; EAL need not run for that. */
static void test_device(void **state)
{
    char text[PROBE_ERROR_SIZE];
    struct port_spec spec;
    assert_true(
        is_told("pci:0000:ff:1f.7", "nic pci:0000:ff:1f.7: there is no device 0000:ff:1f.7"));
    assert_true(port_spec_parse("tap:swt0", &spec, text));
    port_explain(&spec, 0, true, text, sizeof(text));
    assert_string_equal(text, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_permissions),
        cmocka_unit_test(test_stale_socket),
        cmocka_unit_test(test_socket_of_another_user),
        cmocka_unit_test(test_memif_without_server),
        cmocka_unit_test(test_device),
    };
    test_netns_enter();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
