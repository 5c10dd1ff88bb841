#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <limits.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "check.h"
#include "config_apply.h"
#include "log.h"
#include "test_certificate.h"
#include "test_folder.h"
#include "tls_context.h"

#define WORDS_MAX 16

static struct test_folder folder;
static char started_in[PATH_MAX];

static void publish(const char *name, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    struct config *config = config_new();
    struct slice word = slice_str(value);
    assert_true(config_set(config, slice_str(name), &word, 1, true, err));
    config_publish(config);
}

static int set_up(void **state)
{
    test_folder_make(&folder);
    assert_non_null(getcwd(started_in, sizeof(started_in)));
    publish("timeout", "7");
    return 0;
}

static int tear_down(void **state)
{
    log_close();
    assert_int_equal(chdir(started_in), 0);
    config_unpublish();
    test_folder_remove(&folder);
    return 0;
}

/* words: parted by '|'. */
static bool set(const char *words, bool local, char *err)
{
    struct slice list[WORDS_MAX];
    uint32_t count = 0;
    for (const char *at = words;; at++) {
        size_t len = strcspn(at, "|");
        list[count++] = slice_from(at, len);
        at += len;
        if (*at == '\0')
            break;
    }
    bool done = config_apply_set(list, count, local, NULL, err);
    assert_int_equal(done, err[0] == '\0');
    return done;
}

static void expect_refused(const char *words, const char *want)
{
    char err[CONFIG_APPLY_ERROR_SIZE];
    const struct config *before = config_get();
    assert_false(set(words, false, err));
    assert_string_equal(err, want);
    assert_ptr_equal(config_get(), before);
}

static void test_all_or_nothing(void **state)
{
    char err[CONFIG_APPLY_ERROR_SIZE];
    assert_true(set("maxmemory|10mb|TIMEOUT|3|requirepass|a b", false, err));
    assert_int_equal(config_get()->maxmemory_bytes, 10 << 20);
    assert_int_equal(config_get()->timeout_s, 3);
    assert_string_equal((const char *)config_get()->requirepass.data, "a b");
    expect_refused("maxmemory|1|timeout|x",
                   "ERR CONFIG SET failed (possibly related to argument 'timeout') - argument "
                   "couldn't be parsed into an integer");
    assert_int_equal(config_get()->maxmemory_bytes, 10 << 20);
    assert_true(set("client-output-buffer-limit|normal 1 2 3 pubsub 4 5 6", false, err));
    assert_int_equal(config_get()->client_output_limit[CLIENT_PUBSUB].soft_s, 6);
}

/* Texts of Redis 7.0. */
static void test_refusals(void **state)
{
#define FAILED(name, why) "ERR CONFIG SET failed (possibly related to argument '" name "') - " why
    expect_refused("timeout", "ERR syntax error");
    expect_refused("timeout|1|2", "ERR syntax error");
    expect_refused("nope|1", "ERR Unknown option or number of arguments for CONFIG SET - 'nope'");
    expect_refused("masterauth|my|secret|phrase",
                   "ERR Unknown option or number of arguments for CONFIG SET - '(redacted)'");
    expect_refused("daemonize|yes|nope|4|nope2|4",
                   "ERR Unknown option or number of arguments for CONFIG SET - 'nope'");
    expect_refused("Daemonize|yes", FAILED("Daemonize", "can't set immutable config"));
    expect_refused("daemonize|yes|dir|x", FAILED("daemonize", "can't set immutable config"));
    expect_refused("ip|10.77.0.9/24",
                   FAILED("ip", "can't set immutable config; use floating-ip for additional "
                                "addresses"));
    expect_refused("timeout|1|timeout|2|daemonize|yes", FAILED("timeout", "duplicate parameter"));
    expect_refused("MAXMEMORY|0|maxmemory|2", FAILED("maxmemory", "duplicate parameter"));
    expect_refused("maxmemory|x", FAILED("maxmemory", "argument must be a memory value"));
    expect_refused("loglevel|foo",
                   FAILED("loglevel", "argument(s) must be one of the following: debug, verbose, "
                                      "notice, warning, nothing"));
    expect_refused("client-output-buffer-limit|normal",
                   FAILED("client-output-buffer-limit",
                          "Wrong number of arguments in buffer limit configuration."));
    expect_refused("dir|/tmp", FAILED("dir", "can't set protected config"));
    expect_refused("port|6380|tls-port|6380",
                   FAILED("port", "port and tls-port must be different"));
    expect_refused("sync-replication|yes",
                   FAILED("sync-replication", "sync-replication yes needs cluster-enabled yes"));
    /* Those of Redis that this node lacks. */
    expect_refused("socket-mark-id|7",
                   FAILED("socket-mark-id", "socket-mark-id is not available: the node does not "
                                            "mark its sockets or packets; only 0 is accepted"));
    expect_refused("rdbchecksum|no|nope|1",
                   "ERR Unknown option or number of arguments for CONFIG SET - 'nope'");
    char err[CONFIG_APPLY_ERROR_SIZE];
    assert_true(set("rdbchecksum|no|timeout|7", false, err));
    assert_int_equal(config_get()->timeout_s, 7);
    assert_true(set("hash-max-ziplist-entries|4|hash-max-listpack-entries|5", false, err));
    assert_int_equal(config_get()->hash_max_listpack_entries, 5);
}

/* The node could not follow them, nor start with them after CONFIG REWRITE. */
static void test_what_the_cluster_can_not_be_told(void **state)
{
    char err[CONFIG_APPLY_ERROR_SIZE];
    char words[300] = "cluster-announce-hostname|";
    publish("cluster-enabled", "yes");
    expect_refused("cluster-announce-hostname|a b",
                   FAILED("cluster-announce-hostname", "Hostnames may only contain alphanumeric "
                                                       "characters, hyphens or dots"));
    memset(words + strlen(words), 'a', 256);
    expect_refused(
        words, FAILED("cluster-announce-hostname", "Hostnames must be less than 256 characters"));
    words[strlen(words) - 1] = '\0';
    assert_true(set(words, false, err));
    expect_refused("cluster-announce-ip|no such",
                   FAILED("cluster-announce-ip", "cluster-announce-ip is not a valid node address, "
                                                 "or a host name of up to 45 characters"));
    expect_refused("cluster-bus-allow|10.0.0.0/33",
                   FAILED("cluster-bus-allow", "cluster-bus-allow: expected networks, for example "
                                               "10.0.0.0/8 fd00::/8"));
    assert_true(set("cluster-announce-ip|10.0.0.9|cluster-node-timeout|7", false, err));
}

static void test_long_and_many_words(void **state)
{
    static struct slice words[20000];
    char err[CONFIG_APPLY_ERROR_SIZE];
    char name[2000];
    memset(name, 'n', sizeof(name));
    words[0] = slice_from(name, sizeof(name));
    words[1] = slice_str("1");
    assert_false(config_apply_set(words, 2, false, NULL, err));
    assert_true(strlen(err) < 300);
    for (size_t i = 0; i < count_of(words); i += 2) {
        words[i] = slice_str("timeout");
        words[i + 1] = slice_str("1");
    }
    assert_false(config_apply_set(words, count_of(words), false, NULL, err));
    assert_non_null(strstr(err, "duplicate parameter"));
    assert_false(config_apply_set(words, 0, false, NULL, err));
}

static void test_dir_is_protected(void **state)
{
    char err[CONFIG_APPLY_ERROR_SIZE];
    char cwd[PATH_MAX];
    char words[TEST_PATH_SIZE];
    snprintf(words, sizeof(words), "dir|%s", folder.path);
    publish("enable-protected-configs", "local");
    assert_false(set(words, false, err));
    assert_true(set(words, true, err));
    assert_non_null(getcwd(cwd, sizeof(cwd)));
    assert_string_equal(cwd, folder.path);
    publish("enable-protected-configs", "yes");
    assert_true(set("dir|..", false, err));
    assert_string_equal(config_get()->dir, "/tmp");
    expect_refused("timeout|99|dir|/no/such/folder",
                   "ERR CONFIG SET failed (possibly related to argument 'dir') - No such file or "
                   "directory");
    assert_int_not_equal(config_get()->timeout_s, 99);
}

static void test_the_log_level_takes_effect_and_secrets_stay_out(void **state)
{
    char err[CONFIG_APPLY_ERROR_SIZE];
    const char *path = test_path(&folder, "log");
    assert_true(log_open(path, LOG_LEVEL_WARNING));
    assert_true(set("loglevel|verbose", false, err));
    assert_true(set("requirepass|hush-hush|timeout|5", false, err));
    assert_true(set("loglevel|warning", false, err));
    assert_true(set("timeout|6", false, err));
    log_close();
    char *text = test_file_read(path);
    assert_non_null(strstr(text, "CONFIG SET timeout 5"));
    assert_non_null(strstr(text, "CONFIG SET requirepass (not logged)"));
    assert_null(strstr(text, "hush"));
    assert_null(strstr(text, "timeout 6"));
    free(text);
}

/* The name in the certificate that is shown now; "": there is none. */
static const char *name_shown(void)
{
    static char name[64];
    SSL_CTX *ctx = tls_context_server();
    name[0] = '\0';
    if (ctx != NULL)
        X509_NAME_get_text_by_NID(X509_get_subject_name(SSL_CTX_get0_certificate(ctx)),
                                  NID_commonName, name, sizeof(name));
    SSL_CTX_free(ctx);
    return name;
}

static void certificate_write(const char *name, const char *file)
{
    struct test_certificate c = test_certificate_new(name, NULL, -60, 3600);
    test_certificate_save(&c, folder.path, file, NULL);
    test_certificate_free(&c);
}

static void test_certificates_change_as_a_whole(void **state)
{
    char err[CONFIG_APPLY_ERROR_SIZE], words[5 * TEST_PATH_SIZE], why[2 * TEST_PATH_SIZE];
    certificate_write("first", "a");
    certificate_write("second", "b");
    /* Nothing speaks TLS: one after the other, as in Redis. */
    snprintf(words, sizeof(words), "tls-cert-file|%s", test_path(&folder, "a.crt"));
    assert_true(set(words, false, err));
    expect_refused("tls-replication|yes",
                   FAILED("tls-replication",
                          "Unable to update TLS configuration: TLS is enabled, but "
                          "tls-key-file is not set"));
    assert_string_equal(name_shown(), "");
    snprintf(words, sizeof(words), "tls-key-file|%s|tls-ca-cert-file|%s|tls-replication|yes",
             test_path(&folder, "a.key"), test_path(&folder, "a.crt"));
    assert_true(set(words, false, err));
    assert_string_equal(name_shown(), "first");

    snprintf(words, sizeof(words), "timeout|77|tls-cert-file|%s", test_path(&folder, "b.crt"));
    snprintf(why, sizeof(why),
             FAILED("tls-cert-file", "Unable to update TLS configuration: tls-key-file '%s' does "
                                     "not match the certificate in tls-cert-file"),
             test_path(&folder, "a.key"));
    expect_refused(words, why);
    assert_string_equal(name_shown(), "first");
    snprintf(words, sizeof(words), "tls-cert-file|%s|tls-key-file|%s", test_path(&folder, "b.crt"),
             test_path(&folder, "b.key"));
    assert_true(set(words, false, err));
    assert_string_equal(name_shown(), "second");

    /* Renewed: the same names, other files. */
    certificate_write("third", "b");
    assert_true(set("timeout|5", false, err));
    assert_string_equal(name_shown(), "second");
    assert_true(set(words, false, err));
    assert_string_equal(name_shown(), "third");
    assert_true(set("tls-replication|no", false, err));
    assert_string_equal(name_shown(), "");
}

/* Names of files count from the dir that is set with them; where they are bad, it stays. */
static void test_certificates_in_a_new_dir(void **state)
{
    char err[CONFIG_APPLY_ERROR_SIZE], words[3 * TEST_PATH_SIZE], before[PATH_MAX], now[PATH_MAX];
    certificate_write("moved", "m");
    publish("enable-protected-configs", "yes");
    assert_true(set("dir|..", false, err));
    assert_non_null(getcwd(before, sizeof(before)));
    snprintf(
        words, sizeof(words),
        "tls-cert-file|m.crt|tls-key-file|none|tls-ca-cert-file|m.crt|tls-replication|yes|dir|%s",
        folder.path);
    assert_false(set(words, false, err));
    assert_non_null(getcwd(now, sizeof(now)));
    assert_string_equal(now, before);
    snprintf(
        words, sizeof(words),
        "tls-cert-file|m.crt|tls-key-file|m.key|tls-ca-cert-file|m.crt|tls-replication|yes|dir|%s",
        folder.path);
    assert_true(set(words, false, err));
    assert_string_equal(name_shown(), "moved");
    assert_string_equal(config_get()->dir, folder.path);
    assert_true(set("tls-replication|no", false, err));
}

static void test_boot(void **state)
{
    char err[CONFIG_APPLY_ERROR_SIZE];
    char cwd[PATH_MAX];
    struct config *config = config_new();
    free(config->dir);
    config->dir = strdup(folder.path);
    free(config->logfile);
    config->logfile = strdup("log"); /* relative to dir */
    assert_true(config_apply_boot(config, err));
    assert_non_null(getcwd(cwd, sizeof(cwd)));
    assert_string_equal(cwd, folder.path);
    assert_string_equal(config->dir, folder.path);
    assert_int_equal(access(test_path(&folder, "log"), F_OK), 0);
    log_close();
    free(config->dir);
    config->dir = strdup(".");
    assert_true(config_apply_boot(config, err));
    assert_string_equal(config->dir, folder.path);
    log_close();
    config_free(config);
}

/* The bus stays where it was when the node began, whatever port it would have now. */
static void test_ports_leave_the_bus_alone(void **state)
{
    char err[CONFIG_APPLY_ERROR_SIZE];
    struct config *config = config_new();
    free(config->dir);
    config->dir = strdup(folder.path);
    config->cluster_enabled = true;
    config->port = 7000;
    assert_true(config_apply_boot(config, err));
    log_close();
    config_publish(config);
    assert_true(set("port|7001", false, err));
    assert_int_equal(config_get()->port, 7001);
    expect_refused("port|17000", FAILED("port", "Unable to listen on port 17000: the cluster bus "
                                                "uses it until the next restart"));
    assert_int_equal(config_get()->port, 7001);
    assert_true(set("port|17001", false, err));
    config = config_copy(config_get());
    config->cluster_enabled = false;
    assert_true(config_apply_boot(config, err));
    log_close();
    config_publish(config);
    assert_true(set("port|17000", false, err));
}

static void test_boot_refusals(void **state)
{
    char err[CONFIG_APPLY_ERROR_SIZE];
    struct config *config = config_new();
    config->port = 0;
    assert_false(config_apply_boot(config, err));
    assert_non_null(strstr(err, "port 0 needs a tls-port or a unixsocket"));
    config->port = 1;
    free(config->dir);
    config->dir = strdup("/no/such/folder");
    assert_false(config_apply_boot(config, err));
    assert_string_equal(err, "can't change to dir '/no/such/folder': No such file or directory; "
                             "set dir to the directory with the node's data, or create it for a "
                             "new node");
    free(config->dir);
    config->dir = strdup(folder.path);
    free(config->logfile);
    config->logfile = strdup("no/such/log");
    assert_false(config_apply_boot(config, err));
    assert_string_equal(err, "can't open logfile 'no/such/log': No such file or directory");
    config_free(config);
}

static void config_give(struct config *config, const char *name, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    struct slice word = slice_str(value);
    if (!config_set(config, slice_str(name), &word, 1, true, err))
        fail_msg("%s %s: %s", name, value, err);
}

/* A good configuration with one thing that the start would refuse. */
static void expect_unfit(const char *name, const char *value, const char *want)
{
    char err[CONFIG_APPLY_ERROR_SIZE];
    struct config *config = config_new();
    config_give(config, "dir", folder.path);
    config_give(config, "cluster-enabled", "yes");
    config_give(config, "appendonly", "no");
    if (!config_apply_test(config, err))
        fail_msg("%s", err);
    config_give(config, name, value);
    assert_false(config_apply_test(config, err));
    assert_string_equal(err, want);
    config_free(config);
}

static void test_what_the_start_would_refuse(void **state)
{
    static const char damaged[] = "not a line of a cluster\n";
    expect_unfit(
        "cluster-announce-ip", "10.0.0.256",
        "cluster-announce-ip is not a valid node address, or a host name of up to 45 characters");
    expect_unfit("port", "60000",
                 "cluster-port: port + 10000 is above 65535; choose a lower port, or set "
                 "cluster-port");
    expect_unfit("cluster-config-file", "no/nodes.conf",
                 "cluster-config-file: no/nodes.conf: can't open the directory: No such file or "
                 "directory");
    expect_unfit("logfile", "/", "can't open logfile '/': Is a directory");
    test_file_write(test_path(&folder, "s"), "", 0);
    expect_unfit(
        "unixsocket", "s",
        "can't listen on unixsocket 's': a file with that name exists and is not a socket");
    test_file_write(test_path(&folder, "appendonlydir"), "", 0);
    expect_unfit("appendonly", "yes", "can't open appenddirname 'appendonlydir': Not a directory");
    assert_int_equal(unlink(test_path(&folder, "appendonlydir")), 0);
    test_file_write(test_path(&folder, "n.conf"), damaged, sizeof(damaged) - 1);
    char err[CONFIG_APPLY_ERROR_SIZE];
    struct config *config = config_new();
    config_give(config, "cluster-enabled", "yes");
    config_give(config, "cluster-config-file", "n.conf");
    assert_false(config_apply_test(config, err));
    assert_non_null(strstr(err, "cluster-config-file 'n.conf' is damaged: "));
    config_free(config);
    assert_int_not_equal(access(test_path(&folder, "nodes.conf.lock"), F_OK), 0);
}

/* The checks of main(), in its order. */
static void expect_start_refused(const struct config *config, const char *reason)
{
    char err[CONFIG_APPLY_ERROR_SIZE] = "";
    if ((config_validate(config, err) && config_apply_test(config, err)) || !strstr(err, reason))
        fail_msg("'%s' is not a refusal with '%s'", err, reason);
}

static void test_sync_replication_is_refused_where_it_cannot_hold(void **state)
{
    char err[CONFIG_APPLY_ERROR_SIZE];
    struct config *config = config_new();
    config_give(config, "dir", folder.path);
    config_give(config, "sync-replication", "yes");
    expect_start_refused(config, "sync-replication yes needs cluster-enabled yes");
    config_give(config, "cluster-enabled", "yes");
    config_give(config, "maxmemory-policy", "volatile-lru");
    assert_true(config_apply_test(config, err)); /* without a limit nothing is evicted */
    config_give(config, "maxmemory", "1gb");
    expect_start_refused(config, "sync-replication yes needs maxmemory-policy noeviction");
    config_give(config, "maxmemory-policy", "noeviction");
    assert_true(config_apply_test(config, err));
    config_give(config, "replica-read-only", "no");
    expect_start_refused(config, "sync-replication yes needs replica-read-only yes");
    config_free(config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_all_or_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_refusals, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_what_the_cluster_can_not_be_told, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_long_and_many_words, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_dir_is_protected, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_log_level_takes_effect_and_secrets_stay_out,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_certificates_change_as_a_whole, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_certificates_in_a_new_dir, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_boot, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_ports_leave_the_bus_alone, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_boot_refusals, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_what_the_start_would_refuse, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_sync_replication_is_refused_where_it_cannot_hold,
                                        set_up, tear_down),
    };
    return cmocka_run_group_tests_name("config_apply", tests, NULL, NULL);
}
