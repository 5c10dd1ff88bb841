#include "startup_retry.h"
#include <unistd.h>

#define SLEEP_MIN_MS 10
#define SLEEP_MAX_MS 250

bool startup_retry_wait(unsigned *waited_ms)
{
    unsigned sleep_ms = *waited_ms < SLEEP_MIN_MS   ? SLEEP_MIN_MS
                        : *waited_ms > SLEEP_MAX_MS ? SLEEP_MAX_MS
                                                    : *waited_ms;
    if (*waited_ms >= STARTUP_RETRY_MS)
        return false;
    usleep(sleep_ms * 1000);
    *waited_ms += sleep_ms;
    return true;
}
