/* Setup and teardown for user tests: a few commands, and a published table with only the default
 * user. Included once, by the test itself. */
#pragma once
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "qsbr.h"
#include "test_commands.h"
#include "users.h"

static int setup(void **state)
{
    rules_commands_set(test_commands, count_of(test_commands));
    qsbr_register();
    users_publish(users_draft());
    return 0;
}

static int teardown(void **state)
{
    qsbr_unregister();
    users_unpublish();
    return 0;
}
