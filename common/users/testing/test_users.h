/* What tests of users begin and end with: a published table that has the default user alone, and a
 * few commands. Included once, by the test itself. */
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
