/* Memory that a command's arguments came in and that a value may stay in: freed when the last of
 * them lets it go, all at once.
 *
 * Any thread. A count is raised relaxed by a holder of another reference; put is acquire-release,
 * so that whoever frees sees all that other holders did before. */
#pragma once
#include <stddef.h>

struct lent;

/* memory: from malloc(), the result's from now on. NULL: none left, memory is still the caller's.
 */
struct lent *lent_new(void *memory);
struct lent *lent_get(struct lent *l); /* one more reference */
void lent_put(struct lent *l);
/* Returns the number of bytes that the memory takes from the heap. */
size_t lent_mem_bytes(const struct lent *l);
