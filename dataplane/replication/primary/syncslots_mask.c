#include "syncslots_mask.h"
#include <stdio.h>
#include <string.h>

#define ARGS_PER_CALL 4096 /* about 50 us */
#define WORD_MAX_BYTES 16
#define PLAIN_PING "*1\r\n$4\r\nPING\r\n"

/* A position in the log. A replica may have asked for any offset, so nothing is assumed about the
 * bytes. */
struct scanner {
    struct chain_reader reader;
    struct slice piece; /* what is left of the reader's block */
    uint64_t end;
    bool failed;  /* the bytes are not a whole command */
    bool starved; /* or the reader does not have all of them yet (spill.h) */
};

/* Consumes len bytes, and copies them unless `to` is NULL. */
static void take(struct scanner *s, uint8_t *to, uint64_t len)
{
    s->failed |= len > s->end - s->reader.offset;
    while (len > 0 && !s->failed) {
        if (s->piece.len == 0)
            s->piece = chain_reader_peek(&s->reader);
        size_t some = len < s->piece.len ? len : s->piece.len;
        s->failed = s->starved = some == 0;
        if (to) {
            memcpy(to, s->piece.data, some);
            to += some;
        }
        chain_reader_skip(&s->reader, some);
        s->piece = slice_from(s->piece.data + some, s->piece.len - some);
        len -= some;
    }
}

/* Consumes a line such as "$5\r\n", and returns its number. An empty line counts as 0. */
static uint64_t count_take(struct scanner *s, uint8_t type)
{
    uint64_t count = 0;
    uint8_t byte = 0;
    take(s, &byte, 1);
    s->failed |= byte != type && byte != '\r' && byte != '\n';
    while (byte != '\n' && !s->failed) {
        take(s, &byte, 1);
        if (byte >= '0' && byte <= '9')
            count = 10 * count + (uint64_t)(byte - '0');
        else
            s->failed |= byte != '\r' && byte != '\n';
    }
    return s->failed ? 0 : count;
}

/* Consumes the next argument, if there is one. Returns true if it is the word, which may be
 * NULL. */
static bool argument_take(struct scanner *s, uint64_t *args_left, const char *word)
{
    uint8_t text[WORD_MAX_BYTES];
    if (*args_left == 0)
        return false;
    --*args_left;
    uint64_t len = count_take(s, '$');
    bool compares = word && len == strlen(word);
    take(s, compares ? text : NULL, len);
    take(s, NULL, 2);
    return compares && !s->failed && slice_equal_word(slice_from(text, len), word);
}

/* Consumes the start of a command, or all of it if it must be hidden. Returns true if it must. */
static bool command_take(struct scanner *s, struct syncslots_mask *m)
{
    m->args_left = count_take(s, '*');
    if (!argument_take(s, &m->args_left, "cluster") ||
        !argument_take(s, &m->args_left, "syncslots") ||
        (argument_take(s, &m->args_left, "conf") && m->passes_conf))
        return false;
    while (m->args_left > 0 && !s->failed)
        (void)argument_take(s, &m->args_left, NULL);
    return !s->failed;
}

/* Appends a PING whose message makes it len bytes long. Returns false if there is none, because
 * the message's length would need another digit. */
static bool ping_append(struct outbuf *out, size_t len)
{
    static const char filler[] = "................................................................";
    char head[48];
    size_t message = len, head_len;
    do {
        head_len = (size_t)snprintf(head, sizeof(head), "*2\r\n$4\r\nPING\r\n$%zu\r\n", --message);
    } while (head_len + message + 2 > len);
    if (head_len + message + 2 < len)
        return false;
    outbuf_append(out, head, head_len);
    for (size_t some; message > 0; message -= some) {
        some = message < sizeof(filler) - 1 ? message : sizeof(filler) - 1;
        outbuf_append(out, filler, some);
    }
    outbuf_append(out, "\r\n", 2);
    return true;
}

static void replacement_append(struct outbuf *out, size_t len)
{
    for (; !ping_append(out, len); len -= strlen(PLAIN_PING))
        outbuf_append(out, PLAIN_PING, strlen(PLAIN_PING));
}

size_t syncslots_mask_advance(struct syncslots_mask *m, struct chain_reader *log, uint64_t end,
                              struct outbuf *out)
{
    struct scanner s = {.end = end};
    bool hides = false;
    chain_reader_copy(&s.reader, log);
    m->clean_end = log->offset;
    for (unsigned i = 0; i < ARGS_PER_CALL && !hides && m->clean_end < end; i++) {
        uint64_t args_left = m->args_left;
        if (args_left > 0)
            (void)argument_take(&s, &m->args_left, NULL);
        else
            hides = command_take(&s, m);
        if (s.starved) {
            m->args_left = args_left;
            break;
        }
        if (s.failed) /* the next known start of a command is at the end */
            m->args_left = 0;
        if (!hides)
            m->clean_end = s.failed ? end : s.reader.offset;
    }
    size_t len = hides && m->clean_end == log->offset ? s.reader.offset - log->offset : 0;
    if (len > 0) {
        replacement_append(out, len);
        chain_reader_close(log);
        chain_reader_copy(log, &s.reader);
    }
    chain_reader_close(&s.reader);
    return len;
}
