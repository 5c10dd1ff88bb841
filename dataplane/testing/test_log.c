#include "test_log.h"
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

struct test_log {
    struct repl_log *log;
    struct chain_reader reader;
    uint8_t *bytes;
    char *text;
};

/* Some tests ask for more memory than there is. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
    return "allocator_may_return_null=1";
}

struct test_log *test_log_new(struct test_node *n)
{
    struct test_log *t = calloc(1, sizeof(*t));
    CHECK(t);
    t->log = test_node_shared(n)->repl_log;
    repl_log_restart(t->log, 0, 0);
    repl_log_switch(t->log, true);
    CHECK(repl_log_open(t->log, &t->reader, repl_log_end(t->log)));
    return t;
}

void test_log_free(struct test_log *t)
{
    chain_reader_close(&t->reader);
    free(t->bytes);
    free(t->text);
    free(t);
}

struct slice test_log_bytes(struct test_log *t)
{
    size_t len = (size_t)(repl_log_end(t->log) - t->reader.offset), done = 0;
    free(t->bytes);
    t->bytes = malloc(len + 1);
    CHECK(t->bytes);
    while (done < len) {
        struct slice part = chain_reader_peek(&t->reader);
        CHECK(part.len > 0);
        if (part.len > len - done)
            part.len = len - done; /* another thread is appending */
        memcpy(t->bytes + done, part.data, part.len);
        chain_reader_skip(&t->reader, part.len);
        done += part.len;
    }
    return slice_from(t->bytes, len);
}

/* The number behind mark, up to its end of line. */
static size_t count_take(struct slice *in, char mark)
{
    char *end;
    CHECK(in->len > 0 && in->data[0] == (uint8_t)mark);
    size_t count = strtoul((const char *)in->data + 1, &end, 10);
    CHECK(end[0] == '\r' && end[1] == '\n');
    size_t used = (size_t)((const uint8_t *)end + 2 - in->data);
    CHECK(used <= in->len);
    *in = slice_from(in->data + used, in->len - used);
    return count;
}

char *test_log_text(struct slice in)
{
    char *text = malloc(4 * in.len + 1), *to = text;
    CHECK(text);
    while (in.len > 0) {
        for (size_t argc = count_take(&in, '*'); argc > 0; argc--) {
            size_t len = count_take(&in, '$');
            CHECK(len + 2 <= in.len);
            for (size_t i = 0; i < len; i++)
                to += sprintf(to, isprint(in.data[i]) ? "%c" : "\\x%02x", in.data[i]);
            *to++ = argc > 1 ? ' ' : '\n';
            in = slice_from(in.data + len + 2, in.len - len - 2);
        }
    }
    *to = '\0';
    return text;
}

const char *test_log_take(struct test_log *t)
{
    free(t->text);
    t->text = test_log_text(test_log_bytes(t));
    return t->text;
}
