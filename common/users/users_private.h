/* Functions of the users' writer (users.h) for this directory. */
#pragma once
#include "users_file.h"

/* Returns true if there is memory for compiling rules of that many bytes, and for a new table of
 * that many rows. Rules are built from allocations that cannot fail (reserve.h), so call it before
 * each user. */
[[nodiscard]] bool users_memory_suffices(size_t rules_bytes, uint32_t rows);

bool users_file_has(const struct users_file *file, struct slice name);
/* Returns a draft with the default user and the users of file, in O(n log n). Takes ownership of
 * their rules. The default user keeps its rules unless file has it. */
struct users *users_draft_of(struct users_file *file);
