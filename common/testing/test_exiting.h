/* For tests of a start beside a process that is just ending: one that has what the caller has
 * opened, and is gone as soon as somebody waits. That is seen by a startup_retry_wait() of the
 * test's own, in the place of common's: so one file of a program includes this. */
#pragma once
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>
#include "check.h"
#include "startup_retry.h"

static pid_t dying; /* 0: it is gone */

static void dying_begin(void)
{
    dying = fork();
    while (dying == 0)
        pause();
    CHECK(dying > 0);
}

bool startup_retry_wait(unsigned *waited_ms)
{
    if (dying == 0)
        return false;
    CHECK(kill(dying, SIGKILL) == 0 && waitpid(dying, NULL, 0) == dying);
    dying = 0;
    return true;
}
