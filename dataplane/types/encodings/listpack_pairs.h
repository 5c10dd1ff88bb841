/* Listpacks of pairs in which nothing stands first twice: fields with values, members with scores.
 */
#pragma once
#include <stdbool.h>
#include "slice.h"

/* Whether untrusted bytes are one, and not empty. Also false without memory. */
bool listpack_pairs_validate(struct slice blob);
