/* Writes commands into the connection's send queue, with backpressure. */
#include "export_private.h"
#include "numbers.h"

#define HEAD_SIZE (NUMBER_TEXT_SIZE + 3)
#define WRITE_STEP_BYTES 16384

bool export_out_check(struct export *x)
{
    if (!x->failed && x->out->failed)
        export_fail(x, "Out of memory on the source");
    return !x->failed;
}

static void head_put(struct outbuf *out, char sign, size_t number)
{
    char text[HEAD_SIZE] = {sign};
    size_t len = 1 + format_u64(text + 1, number);
    text[len++] = '\r';
    text[len++] = '\n';
    outbuf_append(out, text, len);
}

void export_put_array(struct outbuf *out, size_t count)
{
    head_put(out, '*', count);
}

void export_put_bulk_head(struct outbuf *out, size_t len)
{
    head_put(out, '$', len);
}

void export_put_bulk(struct outbuf *out, struct slice bytes)
{
    head_put(out, '$', bytes.len);
    outbuf_append(out, bytes.data, bytes.len);
    outbuf_append(out, "\r\n", 2);
}

void export_put_command(struct outbuf *out, const struct slice *argv, size_t argc)
{
    export_put_array(out, argc);
    for (size_t i = 0; i < argc; i++)
        export_put_bulk(out, argv[i]);
}

struct slice export_number(char *text, int64_t number)
{
    return slice_from(text, format_i64(text, number));
}

void export_put_select(struct outbuf *out, unsigned database)
{
    char text[NUMBER_TEXT_SIZE];
    export_put_command(out, (struct slice[]){slice_str("SELECT"), export_number(text, database)},
                       2);
}

void export_select(struct export *x, unsigned database)
{
    if (x->database == database || x->failed)
        return;
    x->database = database;
    export_put_select(x->out, database);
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
        export_put_bulk_head(x->out, words[i].len);
        export_write(x, words[i]);
        export_write(x, slice_str("\r\n"));
    }
}

void export_command(struct export *x, const struct slice *argv, size_t argc)
{
    if (!x->failed)
        export_put_array(x->out, argc);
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
