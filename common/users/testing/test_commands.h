/* A few commands for tests of rules. */
#pragma once
#include "categories.h"
#include "check.h"
#include "rules.h"

enum { GET, SET, MGET, FLUSHALL, SELECT, CONFIG, CONFIG_GET, CONFIG_SET, PUBLISH };
static const struct rules_command test_commands[] = {
    [GET] = {"get", ACL_READ | ACL_STRING | ACL_FAST, GET},
    [SET] = {"set", ACL_WRITE | ACL_STRING | ACL_SLOW, SET},
    [MGET] = {"mget", ACL_READ | ACL_STRING | ACL_FAST, MGET},
    [FLUSHALL] = {"flushall", ACL_KEYSPACE | ACL_WRITE | ACL_SLOW | ACL_DANGEROUS, FLUSHALL},
    [SELECT] = {"select", ACL_FAST | ACL_CONNECTION, SELECT},
    [CONFIG] = {"config", ACL_SLOW, CONFIG},
    [CONFIG_GET] = {"config|get", ACL_ADMIN | ACL_SLOW | ACL_DANGEROUS, CONFIG},
    [CONFIG_SET] = {"config|set", ACL_ADMIN | ACL_SLOW | ACL_DANGEROUS, CONFIG},
    [PUBLISH] = {"publish", ACL_PUBSUB | ACL_FAST, PUBLISH},
};
