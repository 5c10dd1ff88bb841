/* For tests of startup while a previous process is still exiting. A child process inherits the
 * caller's descriptors, and is killed on the first call of startup_retry_wait(). This header
 * overrides that function, so only one file of a program may include it. */
#pragma once
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>
#include "check.h"
#include "startup_retry.h"

static pid_t dying; /* 0 once it has exited */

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
