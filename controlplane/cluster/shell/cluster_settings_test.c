/* The directives reach the cluster state machine. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include "cluster_core.h"
#include "cluster_settings.h"

static void set(struct config *config, const char *name, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    const struct slice word = slice_str(value);
    assert_true(config_set(config, slice_str(name), &word, 1, false, err));
}

/* The replica of an idle primary hears from it only once in a ping period. If an election assumed a
 * shorter period, it would find the replica's data too old. */
static void terms_of_the_replica_validity_are_configured(void **state)
{
    char err[CLUSTER_SETTINGS_ERROR_SIZE];
    struct cluster_config settings;
    struct config *config = config_new();
    set(config, "repl-ping-replica-period", "50");
    set(config, "cluster-node-timeout", "700");
    set(config, "cluster-replica-validity-factor", "3");
    assert_true(cluster_settings_from(config, &settings, err));
    assert_int_equal(settings.repl_ping_period_s, 50);
    assert_int_equal(settings.node_timeout_ms, 700);
    assert_int_equal(settings.replica_validity_factor, 3);
    config_free(config);
}

/* Redis's timer also works with a node timeout of 1 ms, which test setups use. */
static void tiny_node_timeout_is_raised(void **state)
{
    char err[CLUSTER_SETTINGS_ERROR_SIZE];
    struct cluster_config settings;
    struct config *config = config_new();
    set(config, "cluster-node-timeout", "1");
    assert_true(cluster_settings_from(config, &settings, err));
    assert_true(settings.node_timeout_ms * UINT64_C(1000) / 2 > CLUSTER_TICK_LONGEST_US);
    config_free(config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(terms_of_the_replica_validity_are_configured),
        cmocka_unit_test(tiny_node_timeout_is_raised),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
