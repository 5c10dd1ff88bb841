/* Writes commands into the connection's send queue, with backpressure. */
#include "export_private.h"
#include "numbers.h"

#define WRITE_STEP_BYTES 16384

bool export_out_check(struct export *x)
{
    if (!x->failed && x->out->failed)
        export_fail(x, "Out of memory on the source");
    return !x->failed;
}

struct slice export_number(char *text, int64_t number)
{
    return slice_from(text, format_i64(text, number));
}

void export_select(struct export *x, unsigned database)
{
    if (x->database == database || x->failed)
        return;
    x->database = database;
    request_put_select(x->out, (uint16_t)database);
}

static bool must_wait(const struct export *x)
{
    return !x->failed && x->kind->is_far_ahead(x);
}

void export_write(struct export *x, struct slice bytes)
{
    /* The log is not read in the middle of a command, so only a large change waits. */
    bool waits = x->deferred.active || bytes.len > EXPORT_WINDOW_BYTES;
    x->in_command = true;
    while (bytes.len > WRITE_STEP_BYTES && !x->failed) {
        outbuf_append(x->out, bytes.data, WRITE_STEP_BYTES);
        bytes = slice_from(bytes.data + WRITE_STEP_BYTES, bytes.len - WRITE_STEP_BYTES);
        export_pace(x);
        while (waits && must_wait(x))
            export_yield(x, false);
    }
    if (!x->failed)
        outbuf_append(x->out, bytes.data, bytes.len);
}

void export_write_end(struct export *x)
{
    x->in_command = false;
    if (likely_false(x->control.len > 0))
        outbuf_splice(x->out, &x->control);
}

void export_words(struct export *x, const struct slice *words, size_t count)
{
    for (size_t i = 0; i < count && !x->failed; i++) {
        request_put_head(x->out, '$', words[i].len);
        export_write(x, words[i]);
        export_write(x, slice_str("\r\n"));
    }
}

void export_command(struct export *x, const struct slice *argv, size_t argc)
{
    if (!x->failed)
        request_put_head(x->out, '*', argc);
    export_words(x, argv, argc);
    export_write_end(x);
}

void export_between_commands(struct export *x)
{
    if (!export_is_late(x))
        return;
    uint32_t database = x->database;
    for (bool busy = !x->failed; busy || must_wait(x); busy = false) {
        export_yield(x, busy);
        export_changes_drain(x);
    }
    export_select(x, database);
}

void export_control(struct export *x, struct slice command)
{
    if (x->failed)
        return;
    outbuf_append(x->in_command ? &x->control : x->out, command.data, command.len);
    if (export_out_check(x))
        x->stream->ops->kick(x->stream);
}
