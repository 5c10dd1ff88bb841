/* Linked into the node's shared object, for program.c. */
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>
#include "check.h"
#include "frozen.h"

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

/* Thread-specific data, for OpenSSL. No destructors run, so the values stay in this table, where
 * the leak check finds them. Row 0 is for the threads that have set none. */
static void *specific[256][32];
static unsigned key_count, row_count;
static _Thread_local unsigned row;

int pthread_key_create(pthread_key_t *key, void (*destructor)(void *))
{
    CHECK(key_count < count_of(specific[0]));
    *key = key_count++;
    return 0;
}

int pthread_setspecific(pthread_key_t key, const void *value)
{
    if (row == 0)
        row = ++row_count;
    CHECK(row < count_of(specific));
    specific[row][key] = (void *)value;
    return 0;
}

void *pthread_getspecific(pthread_key_t key)
{
    return specific[row][key];
}
