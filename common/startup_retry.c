#include "startup_retry.h"
#include <unistd.h>

#define REST_MIN_MS 10
#define REST_MAX_MS 250

bool startup_retry_wait(unsigned *waited_ms)
{
    unsigned rest_ms = *waited_ms < REST_MIN_MS   ? REST_MIN_MS
                       : *waited_ms > REST_MAX_MS ? REST_MAX_MS
                                                  : *waited_ms;
    if (*waited_ms >= STARTUP_RETRY_MS)
        return false;
    usleep(rest_ms * 1000);
    *waited_ms += rest_ms;
    return true;
}
