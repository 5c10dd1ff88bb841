#include "redis_directives.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>
#include "check.h"
#include "config_file.h"
#include "test_folder.h"

#define ANY(name, why) name,
#define ONLY(name, value, why) name,
#define NEVER(name, why) name,
static const char *const names[] = {
#include "redis_directives.def"
};
#undef ANY
#undef ONLY
#undef NEVER

static enum redis_directive judge(const char *line, char text[CONFIG_ERROR_SIZE])
{
    struct slice *words;
    int count = config_line_split(slice_str(line), &words);
    assert_true(count > 0);
    enum redis_directive judged = redis_directive_judge(words[0], words + 1, count - 1, text);
    free(words);
    return judged;
}

static void accepted(const char *line, const char *want)
{
    char text[CONFIG_ERROR_SIZE], whole[CONFIG_ERROR_SIZE];
    assert_int_equal(judge(line, text), REDIS_DIRECTIVE_ACCEPTED);
    snprintf(whole, sizeof(whole), "accepted, without effect: %s", want);
    assert_string_equal(text, whole);
}

static void refused(const char *line, const char *want)
{
    char text[CONFIG_ERROR_SIZE];
    assert_int_equal(judge(line, text), REDIS_DIRECTIVE_REFUSED);
    assert_string_equal(text, want);
}

/* A row whose directive the node has would be dead. */
static void test_rows_are_what_the_node_lacks(void **state)
{
    for (size_t i = 0; i < count_of(names); i++) {
        assert_int_equal(config_option_find(slice_str(names[i])), -1);
        for (size_t k = 0; k < i; k++)
            assert_string_not_equal(names[i], names[k]);
    }
}

static void test_what_has_no_meaning_is_accepted(void **state)
{
    accepted("no-appendfsync-on-rewrite yes",
             "no-appendfsync-on-rewrite: a dedicated thread writes the AOF, always with an RDB "
             "base");
    accepted("Repl-Disable-TCP-NoDelay no",
             "repl-disable-tcp-nodelay: writes are always sent to replicas without delay");
    accepted("oom-score-adj-values 0 200 800",
             "oom-score-adj-values: the node does not change its OOM score");
    const char *built_in =
        "loadmodule: JSON.* and BF.* are built in, but RedisBloom's other types are not supported";
    accepted("loadmodule /opt/redis-stack/lib/rejson.so", built_in);
    accepted("loadmodule redisbloom.so", built_in);
    /* What guides and charts set. */
    accepted("oom-score-adj yes", "oom-score-adj: the node does not change its OOM score");
    accepted("active-defrag-max-scan-fields 500",
             "active-defrag-max-scan-fields: values of any size are defragmented in time slices");
    accepted("socket-mark-id 0", "socket-mark-id: the node does not mark its sockets or packets");
    accepted("server_cpulist 0-3",
             "server_cpulist: use lcores to set the number of threads and their CPUs");
}

static void test_what_somebody_relies_on_is_refused(void **state)
{
    refused("socket-mark-id 7",
            "socket-mark-id is not available: the node does not mark its sockets or packets; only 0 "
            "is accepted");
    refused("rdma-port 6379",
            "rdma-port is not available: RDMA is not supported; only 0 is accepted");
    refused("loadmodule /rejson/x.so", "loadmodule is not available: modules are not supported; "
                                       "only lines for rejson.so and redisbloom.so are accepted");
    refused("loadmodule redisbloom.so ERROR_RATE 0.1",
            "loadmodule takes no module arguments: use bf-error-rate and bf-initial-size");
    refused("io-threads", "wrong number of arguments");
}

static void test_others_are_not_judged(void **state)
{
    char text[CONFIG_ERROR_SIZE];
    assert_int_equal(judge("port 1", text), REDIS_DIRECTIVE_NOT);
    assert_int_equal(judge("nonsense 1", text), REDIS_DIRECTIVE_NOT);
    assert_int_equal(judge("'' 1", text), REDIS_DIRECTIVE_NOT);
}

/* ---- in a file ---- */

static char told[4096];

static void tell(const char *note)
{
    strcat(told, note);
    strcat(told, "\n");
}

static void test_files_with_them(void **state)
{
    struct test_folder folder;
    char err[CONFIG_FILE_ERROR_SIZE], place[CONFIG_PLACE_SIZE], want[512];
    struct config *config = config_new();
    struct config_trace *trace = config_trace_new();
    test_folder_make(&folder);
    static const char text[] = "port 7000\naof-disable-auto-gc no\ndatabases 16\nappendonly no\n"
                               "ip 10.0.0.1/24\n";
    const char *path = test_path(&folder, "a.conf");
    test_file_write(path, text, sizeof(text) - 1);
    assert_true(config_file_load(config, path, trace, err));
    char *args[] = {"--hz", "7", "--io-threads", "4"};
    assert_true(config_args_load(config, 4, args, trace, err));
    told[0] = '\0';
    config_trace_notes(trace, tell);
    assert_string_equal(
        told,
        "accepted, without effect: aof-disable-auto-gc: a dedicated thread writes the AOF, "
        "always with an RDB base\n"
        "accepted, without effect: io-threads: use lcores to set the number of threads and their "
        "CPUs\n");
    snprintf(want, sizeof(want), "%s, line 5: ", path);
    assert_string_equal(config_trace_place(trace, "gateway: hz and ip '1' are wrong", place), want);
    assert_string_equal(config_trace_place(trace, "set 'hz', or ip6", place), "");
    assert_string_equal(config_trace_place(trace, "", place), "");

    static const char bad[] = "user default \"o\\n\" >secret\n";
    test_file_write(path, bad, sizeof(bad) - 1);
    assert_false(config_file_load(config, path, trace, err));
    assert_non_null(strstr(err, ">>> 'user...'\nuser takes a name"));
    test_folder_remove(&folder);
    config_trace_free(trace);
    config_free(config);
}

/* What is told of a file, in which %s is its path; and of the command line behind it. */
static void expect_told(const char *text, int argc, char *const *args, const char *format)
{
    struct test_folder folder;
    char err[CONFIG_FILE_ERROR_SIZE], want[1024];
    struct config *config = config_new();
    struct config_trace *trace = config_trace_new();
    test_folder_make(&folder);
    const char *path = test_path(&folder, "a.conf");
    test_file_write(path, text, strlen(text));
    if (!config_file_load(config, path, trace, err) ||
        !config_args_load(config, argc, args, trace, err))
        fail_msg("%s", err);
    told[0] = '\0';
    config_trace_notes(trace, tell);
    const char *at = strstr(format, "%s");
    int before = at ? (int)(at - format) : 0;
    snprintf(want, sizeof(want), "%.*s%s%s", before, format, at ? path : "",
             at ? at + 2 : format);
    assert_string_equal(told, want);
    test_folder_remove(&folder);
    config_trace_free(trace);
    config_free(config);
}

#define MORE "; use floating-ip for additional addresses\n"

static void test_who_means_both_is_told(void **state)
{
    expect_told("ip 10.0.0.1/24\nhz 10\nip 10.0.0.2/24\n", 0, NULL,
                "WARNING: %s, line 3: ip 10.0.0.2/24 overrides ip 10.0.0.1/24 in line "
                "1" MORE);
    expect_told("floating-ip 10.0.0.8\nfloating-ip 10.0.0.9\n", 0, NULL,
                "WARNING: %s, line 2: floating-ip 10.0.0.9 overrides floating-ip 10.0.0.8 "
                "in line 1; list all addresses on one line, or add one with +ADDRESS\n");
    expect_told("vlan 5\nVLAN 6", 0, NULL,
                "WARNING: %s, line 2: vlan 6 overrides vlan 5 in line 1; use networks for "
                "additional VLANs\n");
    char *args[] = {"--ip6", "fd00::1/64", "--ip6", "fd00::2/64"};
    expect_told("", 4, args, "WARNING: command line: ip6 fd00::2/64 overrides ip6 fd00::1/64" MORE);
}

static void test_who_loses_nothing_is_not_told(void **state)
{
    expect_told("ip 10.0.0.1/24\nip 10.0.0.1/24\n", 0, NULL, "");
    expect_told("nic tap:a\nnic ''\nnic tap:b\n", 0, NULL, "");
    expect_told("bind ::1\nbind 127.0.0.1 ::1\n", 0, NULL, "");
    expect_told("floating-ip 10.0.0.8\nfloating-ip +10.0.0.9\n", 0, NULL, "");
    expect_told("maxmemory 1gb\nmaxmemory 2gb\n", 0, NULL, "");
    char *args[] = {"--ip", "10.0.0.2/24"}; /* overrides the file, as documented */
    expect_told("ip 10.0.0.1/24\n", 2, args, "");
}

static void test_directives_of_redis_8_12_and_valkey_9_2(void **state)
{
    char text[CONFIG_ERROR_SIZE];
    const char *const harmless[] = {
        "backupdirname backupdir", "hash-min-template-entries 4", "off-cpu-tracking yes",
        "repl-compression no",     "repl-compression 3",          "repl-throttling-enabled no",
        "preload-file ''",         "maxmemory-scripts 0",         "events-per-io-thread 2"};
    const char *const relied_on[] = {"preload-file rdb:/backup.rdb", "bitmap-default-roaring yes",
                                     "client-default-resp 3", "maxmemory-scripts 5%",
                                     "tls-alt-cert-file rsa.crt"};
    for (size_t i = 0; i < count_of(harmless); i++)
        assert_int_equal(judge(harmless[i], text), REDIS_DIRECTIVE_ACCEPTED);
    for (size_t i = 0; i < count_of(relied_on); i++)
        assert_int_equal(judge(relied_on[i], text), REDIS_DIRECTIVE_REFUSED);
    assert_true(redis_directive_is_secret(slice_str("tls-alt-key-file-pass")));
    expect_told("rdbcompression zstd\nrepl-diskless-load flushdb\n", 0, nullptr,
                "WARNING: rdbcompression zstd is not supported: using yes\n"
                "WARNING: repl-diskless-load flushdb is not supported: using disabled\n");
}

static unsigned lines_told;
static char last_told[64];

static void count_line(const char *note)
{
    lines_told++;
    snprintf(last_told, sizeof(last_told), "%s", note);
}

static void test_notes_are_bounded(void **state)
{
    struct config_trace *trace = config_trace_new();
    for (int i = 0; i < CONFIG_NOTES_MAX + 5; i++)
        config_trace_note(trace, "x");
    config_trace_notes(trace, count_line);
    assert_int_equal(lines_told, CONFIG_NOTES_MAX + 1);
    assert_string_equal(last_told, "... and 5 more configuration notes");
    config_trace_free(trace);
}

static void test_a_timeout_beyond_the_range_is_clamped(void **state)
{
    expect_told("cluster-manual-failover-timeout 2147483647\n", 0, NULL,
                "WARNING: cluster-manual-failover-timeout 2147483647 is outside the supported "
                "range: using 60000\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows_are_what_the_node_lacks),
        cmocka_unit_test(test_what_has_no_meaning_is_accepted),
        cmocka_unit_test(test_what_somebody_relies_on_is_refused),
        cmocka_unit_test(test_others_are_not_judged),
        cmocka_unit_test(test_files_with_them),
        cmocka_unit_test(test_who_means_both_is_told),
        cmocka_unit_test(test_who_loses_nothing_is_not_told),
        cmocka_unit_test(test_directives_of_redis_8_12_and_valkey_9_2),
        cmocka_unit_test(test_notes_are_bounded),
        cmocka_unit_test(test_a_timeout_beyond_the_range_is_clamped),
    };
    return cmocka_run_group_tests_name("redis_directives", tests, NULL, NULL);
}
