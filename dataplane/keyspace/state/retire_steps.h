/* Incremental freeing of a large structure that is not a key's value. Owner: the lcore of ks. */
#pragma once
#include <stdint.h>

struct ks;

/* Like ks_retire(), but calls free_some() until it returns true. Each call frees about budget
 * elements. */
void ks_retire_steps(struct ks *ks, void *memory, bool (*free_some)(void *memory, uint32_t budget));
