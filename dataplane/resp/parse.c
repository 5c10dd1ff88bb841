#include "parse.h"
#include <stdlib.h>
#include "check.h"
#include "grow_toward.h"
#include "hot.h"
#include "numbers.h"
#include "reserve.h"
#include "short_command.h"
#include "words.h"

enum { PHASE_START, PHASE_ARRAY, PHASE_BULKS, PHASE_INLINE };

#define UNAUTHENTICATED_ARGS_MAX 10
#define UNAUTHENTICATED_BULK_MAX 16384
#define TABLE_FIRST_SIZE 16

/* One call of resp_parse(): where arguments go. */
struct sink {
    struct resp_parser *p;
    struct slice data;
    struct slice *room;
    uint32_t room_size;
    struct resp_command *out;
    bool no_memory; /* an argument is missing from the table */
};

void resp_parser_init(struct resp_parser *p)
{
    *p = (struct resp_parser){.bulk_left = -1};
}

void resp_parser_free(struct resp_parser *p)
{
    free(p->table);
    free(p->unquoted);
    resp_parser_init(p);
}

bool resp_parser_idle(const struct resp_parser *p)
{
    return p->phase == PHASE_START;
}

uint64_t resp_parser_bulk_end(const struct resp_parser *p)
{
    if (p->phase != PHASE_BULKS || p->bulk_left < 0)
        return 0;
    return p->scanned + (uint64_t)p->bulk_left + 2;
}

uint64_t resp_parser_command_bytes(const struct resp_parser *p)
{
    return p->args_left == 1 ? resp_parser_bulk_end(p) : 0;
}

bool resp_parser_lends(const struct resp_parser *p)
{
    return p->table_busy || p->unquoted;
}

void resp_parser_trim(struct resp_parser *p)
{
    if (p->table_busy) {
        free(p->table);
        p->table = NULL;
        p->table_size = 0;
        p->table_busy = false;
    }
    free(p->unquoted);
    p->unquoted = NULL;
}

size_t resp_parser_mem_bytes(const struct resp_parser *p)
{
    return p->table_size * sizeof(*p->table);
}

/* Returns false if there is no memory. */
static bool table_grow(struct resp_parser *p)
{
    uint32_t doubled = p->table_size ? p->table_size * 2 : TABLE_FIRST_SIZE;
    uint32_t announced = p->argc + p->args_left, size = doubled;
    if (size > RESP_TABLE_DOUBLE_MAX && size < announced)
        size = (uint32_t)grow_toward(p->table_size + 1, announced, RESP_TABLE_AHEAD_FACTOR);
    struct slice *table = realloc(p->table, size * sizeof(*table));
    if (!table) { /* no memory for so many */
        size = doubled;
        table = reserve_realloc(p->table, size * sizeof(*table));
    }
    if (!table)
        return false;
    p->table = table;
    p->table_size = size;
    return true;
}

static void table_push(struct sink *s, struct slice arg)
{
    struct resp_parser *p = s->p;
    if (likely_false(p->argc == p->table_size) && (s->no_memory || !table_grow(p)))
        s->no_memory = true;
    else
        p->table[p->argc++] = arg;
}

/* The bytes of the unfinished command are at another address now. */
static void table_follow(struct resp_parser *p, const uint8_t *base)
{
    uintptr_t by = (uintptr_t)base - (uintptr_t)p->base;
    for (uint32_t i = 0; i < p->argc; i++)
        p->table[i].data = (const uint8_t *)((uintptr_t)p->table[i].data + by);
    p->base = base;
}

/* Moves what stands in the room into the table. */
static void sink_spill(struct sink *s)
{
    uint32_t count = s->p->argc;
    s->p->argc = 0;
    s->p->base = s->data.data;
    for (uint32_t i = 0; i < count; i++)
        table_push(s, s->room[i]);
}

static void sink_add(struct sink *s, size_t offset, size_t len)
{
    struct resp_parser *p = s->p;
    struct slice arg = slice_from(s->data.data + offset, len);
    if (!p->table) {
        if (p->argc < s->room_size) {
            s->room[p->argc++] = arg;
            return;
        }
        sink_spill(s);
    }
    table_push(s, arg);
}

static void parser_restart(struct resp_parser *p)
{
    p->phase = PHASE_START;
    p->args_left = 0;
    p->argc = 0;
    p->line_scanned = 0;
    p->scanned = 0;
    p->bulk_left = -1;
}

/* The command is whole: its slices go where the caller wants them. */
static enum resp_result sink_finish(struct sink *s)
{
    struct resp_parser *p = s->p;
    s->out->argc = p->argc;
    s->out->consumed = p->scanned;
    s->out->argv = s->room;
    if (p->table) {
        p->table_busy = true;
        if (p->argc <= s->room_size) {
            memcpy(s->room, p->table, p->argc * sizeof(*p->table));
            resp_parser_trim(p);
        } else {
            s->out->argv = p->table;
        }
    }
    parser_restart(p);
    return RESP_COMMAND;
}

static enum resp_result sink_more(struct sink *s)
{
    if (!s->p->table && s->p->argc > 0)
        sink_spill(s);
    return RESP_MORE;
}

static enum resp_result invalid(struct sink *s, const char *error)
{
    s->out->error = error;
    return RESP_INVALID;
}

enum line_result { LINE_WHOLE, LINE_UNFINISHED, LINE_LONG, LINE_BROKEN };

/* The header line at p->scanned, without its CRLF; scanned passes it when it is whole. */
static enum line_result header_line(struct sink *s, uint32_t max, struct slice *line)
{
    struct resp_parser *p = s->p;
    const uint8_t *start = s->data.data + p->scanned;
    size_t left = s->data.len - p->scanned;
    const uint8_t *cr = NULL;
    if (left > p->line_scanned)
        cr = memchr(start + p->line_scanned, '\r', left - p->line_scanned);
    size_t len = cr ? (size_t)(cr - start) : left;
    if (len > max)
        return LINE_LONG;
    p->line_scanned = (uint32_t)len;
    if (!cr || len + 2 > left)
        return LINE_UNFINISHED;
    if (cr[1] != '\n')
        return LINE_BROKEN;
    *line = slice_from(start, len);
    p->scanned += len + 2;
    p->line_scanned = 0;
    return LINE_WHOLE;
}

/* "*3": sets args_left. RESP_COMMAND here means: go on with the bulks. */
static enum resp_result parse_array(struct sink *s, const struct resp_limits *limits)
{
    struct resp_parser *p = s->p;
    int64_t count;
    uint32_t short_count;
    size_t used = short_header(s->data.data, s->data.len, '*', &short_count);
    if (likely_true(used > 0)) {
        count = short_count;
        p->scanned = used;
        p->line_scanned = 0;
    } else {
        struct slice line;
        switch (header_line(s, limits->inline_max_bytes, &line)) {
        case LINE_UNFINISHED:
            return RESP_MORE;
        case LINE_LONG:
            return invalid(s, "too big mbulk count string");
        case LINE_BROKEN:
            return invalid(s, "invalid multibulk length");
        case LINE_WHOLE:
            break;
        }
        if (!parse_i64(slice_from(line.data + 1, line.len - 1), &count) || count > INT32_MAX)
            return invalid(s, "invalid multibulk length");
    }
    if (!limits->authenticated && count > UNAUTHENTICATED_ARGS_MAX)
        return invalid(s, "unauthenticated multibulk length");
    if (count <= 0) {
        s->out->consumed = p->scanned;
        parser_restart(p);
        return RESP_NOTHING;
    }
    p->args_left = (uint32_t)count;
    p->phase = PHASE_BULKS;
    return RESP_COMMAND;
}

static enum resp_result invalid_start(struct sink *s, uint8_t c)
{
    static const char text[] = "expected '$', got '?'";
    _Static_assert(sizeof(text) <= sizeof(s->out->error_room), "fits");
    memcpy(s->out->error_room, text, sizeof(text));
    s->out->error_room[sizeof(text) - 3] = c ? (char)c : '?';
    return invalid(s, s->out->error_room);
}

/* "$5": sets bulk_left. RESP_COMMAND here means: go on with the bytes. */
static enum resp_result parse_bulk_header(struct sink *s, const struct resp_limits *limits)
{
    struct resp_parser *p = s->p;
    struct slice line;
    switch (header_line(s, limits->inline_max_bytes, &line)) {
    case LINE_UNFINISHED:
        return RESP_MORE;
    case LINE_LONG:
        return invalid(s, "too big bulk count string");
    case LINE_BROKEN:
        return invalid(s, "invalid bulk length");
    case LINE_WHOLE:
        break;
    }
    if (line.len == 0 || line.data[0] != '$')
        return invalid_start(s, line.len == 0 ? '\r' : line.data[0]);
    int64_t len;
    if (!parse_i64(slice_from(line.data + 1, line.len - 1), &len) || len < 0 ||
        (uint64_t)len > limits->bulk_max_bytes)
        return invalid(s, "invalid bulk length");
    if (!limits->authenticated && len > UNAUTHENTICATED_BULK_MAX)
        return invalid(s, "unauthenticated bulk length");
    p->bulk_left = len;
    return RESP_COMMAND;
}

/* Adds complete arguments with short headers while the table has room. Its state stays in
 * registers, which matters for commands with thousands of arguments. */
static void table_fill(struct sink *s)
{
    struct resp_parser *p = s->p;
    const uint8_t *at = s->data.data + p->scanned, *end = s->data.data + s->data.len;
    struct slice *args = p->table + p->argc;
    uint32_t room = p->table_size - p->argc, count = 0;
    if (room > p->args_left)
        room = p->args_left;
    for (; count < room; count++) {
        uint32_t len;
        size_t used = short_header(at, (size_t)(end - at), '$', &len);
        if (used == 0 || used + len + 2 > (size_t)(end - at) ||
            short_load16(at + used + len) != SHORT_CRLF)
            break;
        args[count] = slice_from(at + used, len);
        at += used + len + 2;
    }
    p->argc += count;
    p->args_left -= count;
    p->scanned = (size_t)(at - s->data.data);
}

static enum resp_result parse_bulks(struct sink *s, const struct resp_limits *limits)
{
    struct resp_parser *p = s->p;
    while (p->args_left > 0) {
        if (p->bulk_left < 0) {
            uint32_t len;
            size_t used =
                short_header(s->data.data + p->scanned, s->data.len - p->scanned, '$', &len);
            if (likely_true(used > 0)) {
                p->bulk_left = len;
                p->scanned += used;
                p->line_scanned = 0;
            } else {
                enum resp_result r = parse_bulk_header(s, limits);
                if (r != RESP_COMMAND)
                    return r == RESP_MORE ? sink_more(s) : r;
            }
        }
        size_t len = (size_t)p->bulk_left;
        if (s->data.len - p->scanned < len + 2)
            return sink_more(s);
        const uint8_t *end = s->data.data + p->scanned + len;
        if (end[0] != '\r' || end[1] != '\n')
            return invalid(s, "expected CRLF after bulk");
        sink_add(s, p->scanned, len);
        p->scanned += len + 2;
        p->bulk_left = -1;
        p->args_left--;
        if (p->table)
            table_fill(s);
    }
    return sink_finish(s);
}

static enum resp_result split_inline(struct sink *s, struct slice line)
{
    struct resp_parser *p = s->p;
    struct words split = {.line = line};
    enum words_result r;
    struct slice arg;
    while ((r = words_next(&split, &arg)) == WORDS_ONE) {
        if (!p->table && p->argc == s->room_size) {
            sink_spill(s);
            p->table_busy = true;
        }
        if (p->table)
            table_push(s, arg);
        else
            s->room[p->argc++] = arg;
    }
    p->unquoted = split.unquoted;
    if (r == WORDS_UNBALANCED)
        return invalid(s, "unbalanced quotes in request");
    s->out->argc = p->argc;
    s->out->argv = p->table ? p->table : s->room;
    s->out->consumed = p->scanned;
    parser_restart(p);
    return s->out->argc ? RESP_COMMAND : RESP_NOTHING;
}

/* The header of a record that begins a handshake. */
static bool is_tls(struct slice data)
{
    return data.len > 2 && data.data[0] == 22 && data.data[1] == 3;
}

static enum resp_result parse_inline(struct sink *s, const struct resp_limits *limits)
{
    struct resp_parser *p = s->p;
    const uint8_t *fresh = s->data.data + p->line_scanned;
    size_t fresh_len = s->data.len - p->line_scanned;
    const uint8_t *lf = fresh_len ? memchr(fresh, '\n', fresh_len) : NULL;
    size_t looked = lf ? (size_t)(lf - fresh) : fresh_len;
    if (p->line_scanned + looked > limits->inline_max_bytes)
        return invalid(s, "too big inline request");
    if (looked && memchr(fresh, '\0', looked))
        return invalid(s, is_tls(s->data) ? "TLS handshake on a non-TLS port"
                                          : "NUL in inline request");
    p->line_scanned += (uint32_t)looked;
    if (!lf)
        return RESP_MORE;
    size_t len = p->line_scanned;
    p->scanned = len + 1;
    if (len > 0 && s->data.data[len - 1] == '\r')
        len--;
    return split_inline(s, slice_from(s->data.data, len));
}

static hot_noinline enum resp_result parse_closer(struct sink *s, const struct resp_limits *limits)
{
    struct resp_parser *p = s->p;
    if (s->data.len == 0)
        return RESP_MORE;
    if (p->phase == PHASE_START) {
        p->bulk_left = -1;
        p->phase = s->data.data[0] == '*' ? PHASE_ARRAY : PHASE_INLINE;
    } else if (p->table && p->base != s->data.data) {
        table_follow(p, s->data.data);
    }
    if (p->phase == PHASE_INLINE)
        return parse_inline(s, limits);
    if (p->phase == PHASE_ARRAY) {
        enum resp_result r = parse_array(s, limits);
        if (r != RESP_COMMAND)
            return r;
    }
    return parse_bulks(s, limits);
}

enum resp_result resp_parse(struct resp_parser *p, struct slice data,
                            const struct resp_limits *limits, struct slice *argv_room,
                            uint32_t room, struct resp_command *out)
{
    if (likely_false(resp_parser_lends(p)))
        resp_parser_trim(p);
    if (likely_true(p->phase == PHASE_START && !limits->general_only)) {
        uint32_t most = limits->authenticated ? room : UNAUTHENTICATED_ARGS_MAX;
        out->argv = argv_room;
        out->consumed =
            short_command_parse(data, NULL, argv_room, most < room ? most : room, &out->argc);
        if (likely_true(out->consumed > 0))
            return RESP_COMMAND;
    }
    struct sink s = {p, data, argv_room, room, out, false};
    enum resp_result result = parse_closer(&s, limits);
    return likely_false(s.no_memory) ? invalid(&s, "out of memory for the arguments") : result;
}
