/* Holds back the logged commands on keys whose values are still being sent. A later command that
 * shares a key with a deferred one is deferred too, which keeps the order of each key's changes.
 * All other commands overtake them. That is safe because the receiver shows no key before the end.
 */
#include <string.h>
#include "command.h"
#include "export_private.h"

#define KEYS_MAX 1024 /* a command with more is treated as if it had every key */
#define COPY_STEP_BYTES 16384
#define PACE_WORDS 256

static void filter_add(struct export_deferred *d, struct slice name)
{
    uint64_t bit = key_hash(name) % DEFERRED_FILTER_BITS;
    d->filter[bit / 64] |= UINT64_C(1) << bit % 64;
}

static bool filter_has(const struct export_deferred *d, struct slice name)
{
    uint64_t bit = key_hash(name) % DEFERRED_FILTER_BITS;
    return d->filter[bit / 64] >> bit % 64 & 1;
}

void export_defer_begin(struct export *x, const struct held_value *values)
{
    struct export_deferred *d = &x->deferred;
    d->active = true;
    d->commands.may_fail = true;
    d->database = EXPORT_NO_DATABASE;
    memset(d->filter, 0, sizeof(d->filter));
    for (const struct held_value *v = values; v; v = v->next)
        filter_add(d, v->name);
}

/* Returns true if the command must wait, and adds its keys to the filter in that case. */
static bool keys_wait(struct export_deferred *d, const struct command *command,
                      const struct slice *argv, uint32_t argc)
{
    uint32_t at[KEYS_MAX];
    int count = command_keys(command, argv, argc, at, KEYS_MAX);
    if (count <= 0 || count > KEYS_MAX || (command->any_key && command->any_key(argv, argc))) {
        memset(d->filter, 0xff, sizeof(d->filter));
        return true;
    }
    bool waits = false;
    for (int i = 0; i < count && !waits; i++)
        waits = filter_has(d, argv[at[i]]);
    for (int i = 0; i < count && waits; i++)
        filter_add(d, argv[at[i]]);
    return waits;
}

/* [fiber] */
static void word_put(struct export *x, struct slice word)
{
    struct export_deferred *d = &x->deferred;
    if (word.len > (uint64_t)x->worker->config->slot_migration_buffer_limit_bytes / 4)
        d->oversized_bytes += word.len;
    request_put_head(&d->commands, '$', word.len);
    while (word.len > COPY_STEP_BYTES && !x->failed) {
        outbuf_append(&d->commands, word.data, COPY_STEP_BYTES);
        word = slice_from(word.data + COPY_STEP_BYTES, word.len - COPY_STEP_BYTES);
        export_pace(x);
    }
    if (x->failed)
        return;
    outbuf_append(&d->commands, word.data, word.len);
    outbuf_append(&d->commands, "\r\n", 2);
}

bool export_defer(struct export *x, const struct command *command, const struct slice *argv,
                  uint32_t argc)
{
    struct export_deferred *d = &x->deferred;
    if (!keys_wait(d, command, argv, argc))
        return false;
    if (d->database != x->changes.database)
        request_put_select(&d->commands, (uint16_t)x->changes.database);
    d->database = x->changes.database;
    request_put_head(&d->commands, '*', argc);
    for (uint32_t i = 0; i < argc && !x->failed; i++) {
        word_put(x, argv[i]);
        if (i % PACE_WORDS == PACE_WORDS - 1)
            export_pace(x);
    }
    if (d->commands.failed)
        export_fail(x, "Out of memory on the source");
    return true;
}

void export_defer_end(struct export *x)
{
    struct export_deferred *d = &x->deferred;
    if (d->commands.len > 0)
        x->database = d->database;
    while (!x->failed && d->commands.len > 0) {
        struct outbuf_cursor cursor;
        outbuf_cursor_reset(&d->commands, &cursor);
        struct slice bytes = outbuf_peek(&d->commands, &cursor);
        export_write(x, bytes);
        outbuf_drop(&d->commands, bytes.len);
        export_pace(x);
    }
    if (!x->failed)
        export_write_end(x);
    d->active = false;
    outbuf_clear(&d->commands);
}
