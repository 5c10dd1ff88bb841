/* The one place that sets the global upcalls (session/upcalls.h). */
#pragma once
#include "upcalls.h"

/* The arguments are the upcalls into the loop, which is that of lcore/ or of a test. */
void upcalls_register(void (*session_wake)(struct session *s),
                      void (*follow_view)(struct worker *w));
