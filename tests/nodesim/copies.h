/* Compares each replica with its primary, and each AOF with its node. No client may write. */
#pragma once
#include "world.h"

void copies_check(void);
/* Deletes most keys of the general workload, to keep later checks quick. */
void copies_trim(void);
