/* Linked into the node's shared object, for program.c. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include "check.h"
#include "frozen.h"
#include "script_memo.h"

extern char __start_thread_locals[], __stop_thread_locals[];
char *const image_thread_locals[2] = {__start_thread_locals, __stop_thread_locals};

/* Each process has its own streams. */
FILE *stdin, *stdout, *stderr;

/* From struct process_options. */
unsigned tiny_thresholds, view_item_us;

enum frozen_step __real_frozen_next(struct frozen *f, struct frozen_item *item);
enum frozen_step __wrap_frozen_next(struct frozen *f, struct frozen_item *item);

enum frozen_step __wrap_frozen_next(struct frozen *f, struct frozen_item *item)
{
    if (view_item_us > 0)
        usleep(view_item_us);
    return __real_frozen_next(f, item);
}

void __real_redis_api_open(lua_State *L);
void __wrap_redis_api_open(lua_State *L);

void __wrap_redis_api_open(lua_State *L)
{
    __real_redis_api_open(L);
    script_memo_open(L);
}

/* Thread-specific data, for OpenSSL. No destructors run, so the values stay in this list of tables,
 * where the leak check finds them. Only a process that keeps starting threads needs a second one.
 */
#define KEYS_MAX 32

static struct table {
    void *rows[256][KEYS_MAX];
    struct table *older;
} first_table, *table = &first_table;
static unsigned key_count, row_count;
static thread_local void **row;

int pthread_key_create(pthread_key_t *key, void (*destructor)(void *))
{
    CHECK(key_count < KEYS_MAX);
    *key = key_count++;
    return 0;
}

int pthread_setspecific(pthread_key_t key, const void *value)
{
    if (row == NULL && row_count == count_of(table->rows)) {
        struct table *next = calloc(1, sizeof(*next));
        if (next == NULL)
            return ENOMEM;
        next->older = table;
        table = next;
        row_count = 0;
    }
    if (row == NULL)
        row = table->rows[row_count++];
    row[key] = (void *)value;
    return 0;
}

void *pthread_getspecific(pthread_key_t key)
{
    return row != NULL ? row[key] : NULL;
}
