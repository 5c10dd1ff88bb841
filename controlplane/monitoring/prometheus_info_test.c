#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include "prometheus_info.h"

#define TSC_HZ 2000000000

static struct text convert(const char *info)
{
    struct prometheus_page page = {0};
    struct text out = {0};
    text_append(&out, "", 0);
    prometheus_from_info(&page, slice_str(info), TSC_HZ);
    prometheus_finish(&page, &out);
    return out;
}

/* Compares the samples only, without their prefix. */
static void expect_samples(const char *info, const char *wanted)
{
    struct text out = convert(info), samples = {0};
    text_append(&samples, "", 0);
    for (char *line = strtok(out.data, "\n"); line != NULL; line = strtok(NULL, "\n")) {
        if (line[0] != '#')
            text_printf(&samples, "%s\n", line + strlen(PROMETHEUS_PREFIX));
    }
    assert_string_equal(samples.data, wanted);
    free(samples.data);
    free(out.data);
}

static void test_rows_are_grouped_by_metric(void **state)
{
    struct text out = convert("# Keyspace\r\ndb0:keys=1\r\n\r\nrdb_saves:7\r\ndb12:keys=3\r\n");
    assert_string_equal(out.data, "# HELP slotwire_db_keys (INFO db keys)\n"
                                  "# TYPE slotwire_db_keys gauge\n"
                                  "slotwire_db_keys{db=\"0\"} 1\n"
                                  "slotwire_db_keys{db=\"12\"} 3\n"
                                  "# HELP slotwire_rdb_saves_total (INFO rdb_saves)\n"
                                  "# TYPE slotwire_rdb_saves_total counter\n"
                                  "slotwire_rdb_saves_total 7\n");
    free(out.data);
}

static void test_units(void **state)
{
    expect_samples("replica_lag_ms:1500\r\n", "replica_lag_seconds 1.5\n");
    expect_samples("replica_lag_ms:-1\r\n", "replica_lag_seconds -1\n");
    expect_samples("defrag_time_ms:250\r\n", "defrag_time_seconds_total 0.25\n");
    expect_samples("used_memory_peak_perc:50.00%\r\n", "used_memory_peak_ratio 0.5\n");
    expect_samples("instantaneous_input_kbps:2.00\r\n",
                   "instantaneous_input_bytes_per_second 2048\n");
    expect_samples("link_speed_mbps:25000\r\n", "link_speed_bytes_per_second 3125000000\n");
    expect_samples("lcore_busy_cycles:3000000000\r\nlcore1:busy_cycles=1000000000\r\n",
                   "busy_seconds_total 1.5\nlcore_busy_seconds_total{lcore=\"1\"} 0.5\n");
    expect_samples("latency_percentiles_usec_acl|log:p99.9=2000.000\r\n",
                   "command_p99_9_seconds{command=\"acl|log\"} 0.002\n");
    expect_samples(
        "latency_percentiles_usec_get:\r\nlatency_percentiles_usec_set:p0=2000,p0=2000\r\n",
        "command_p0_seconds{command=\"set\"} 0.002\n");
    expect_samples("aof_last_write_status:err\r\nmaster_link_status:up\r\ncluster_state:fail\r\n",
                   "aof_last_write_ok 0\nmaster_link_up 1\ncluster_ok 0\n");
}

static void test_unknown_fields(void **state)
{
    expect_samples(
        "new_number:-3\r\nnew_wait_us:10\r\nnew_text:a=b\r\nnew_row2:n=4,state=up\r\n",
        "new_number -3\nnew_wait_seconds 1e-05\nnew_text_info{new_text=\"a=b\"} 1\n"
        "new_row_n{new_row=\"2\"} 4\nnew_row_state_info{new_row=\"2\",state=\"up\"} 1\n");
}

static void test_no_duplicate_samples(void **state)
{
    expect_samples("total_commands_processed:5\r\ncommands_processed:5\r\nused_memory_human:1K\r\n",
                   "commands_processed_total 5\n");
}

static void test_texts(void **state)
{
    expect_samples("redis_git_sha1:00000000\r\n",
                   "redis_git_sha1_info{redis_git_sha1=\"00000000\"} 1\n");
    expect_samples("errorstat_\"\\%\xff\t:count=2\r\n",
                   "errors_total{code=\"\\\"\\\\%25%FF%09\"} 2\n");
    expect_samples("listener1:bind=/a,b=c\r\n",
                   "listener_bind_info{listener=\"1\",bind=\"/a,b=c\"} 1\n");
    expect_samples("no separator\r\n:\r\nerrorstat_\r\n", "");
}

static void test_sync_replication(void **state)
{
    expect_samples(
        "sync_replication_mode:auto\r\nsync_replication_unavailable:1\r\nsync_resumes:2\r\n",
        "sync_replication_mode_info{sync_replication_mode=\"auto\"} 1\n"
        "sync_replication_unavailable 1\nsync_resumes_total 2\n");
}

static void test_injected_columns(void **state)
{
    expect_samples("slave0:ip=a,1=x,=x,__name__=x,replica=x,port=1\r\n",
                   "replica_ip_info{replica=\"0\",ip=\"a\"} 1\nreplica_port{replica=\"0\"} 1\n");
    expect_samples("row0:wait_ms=1000,wait_us=2,n=3,n=4\r\nrow1:n=5\r\n",
                   "row_wait_seconds{row=\"0\"} 1\nrow_n{row=\"0\"} 3\nrow_n{row=\"1\"} 5\n");
    expect_samples("listener0:bind=a,bind=b,bind=a\r\n",
                   "listener_bind_info{listener=\"0\",bind=\"a\"} 1\n"
                   "listener_bind_info{listener=\"0\",bind=\"b\"} 1\n");
    expect_samples("1:x\r\n1a2:n=1\r\n", "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows_are_grouped_by_metric),
        cmocka_unit_test(test_units),
        cmocka_unit_test(test_unknown_fields),
        cmocka_unit_test(test_no_duplicate_samples),
        cmocka_unit_test(test_texts),
        cmocka_unit_test(test_sync_replication),
        cmocka_unit_test(test_injected_columns),
    };
    return cmocka_run_group_tests_name("prometheus_info", tests, NULL, NULL);
}
