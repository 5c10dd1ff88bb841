#include "json_parse.h"
#include "byte_mask.h"
#include "hot.h"
#include "json_strict.h"
#include "json_token.h"

enum state { VALUE, FIRST_VALUE, NAME, FIRST_NAME, COLON, AFTER_VALUE, IN_STRING, IN_NAME };

/* The state of one call. Only inlined functions get its address, so it stays in registers. Those
 * return false to end the call, after an error or for more input. */
struct cursor {
    struct json_parser *p;
    const uint8_t *at, *end;
    uint8_t *to;
    struct json_frame *frame;
    enum state state;
    bool last;
};

void json_parser_init(struct json_parser *p, struct json_work *w, struct json_parse_options options)
{
    memset(p, 0, offsetof(struct json_parser, frames));
    p->work = w;
    p->options = options;
    p->frames[0].closer = 0;
    p->frames[0].mixed = true;
}

void json_parser_end(struct json_parser *p)
{
    for (; p->trees > 0; p->trees--)
        json_node_drop(&p->work->garbage, p->frames[p->trees].builder.tree);
    json_node_drop(&p->work->garbage, p->result);
    p->result = NULL;
}

struct json json_parser_value(const struct json_parser *p)
{
    return p->result ? (struct json){.tree = p->result} : json_flat(slice_from(p->out, p->len));
}

/* ---- from the output buffer to trees; `open` is the innermost frame ---- */

static void output_discard(struct json_parser *p, unsigned open, uint32_t len)
{
    p->len -= len;
    p->flushed_bytes += len;
    memmove(p->out, p->out + len, p->len);
    for (unsigned i = p->trees + 1; i <= open; i++)
        p->frames[i].start -= len;
}

/* Moves the complete items of the innermost tree out of the buffer. */
static bool flush(struct json_parser *p, unsigned open)
{
    if (p->trees == 0)
        return true;
    struct json_builder *b = &p->frames[p->trees].builder;
    uint32_t len = p->trees < open ? p->frames[p->trees + 1].start : p->len;
    struct slice text = slice_from(p->out, len);
    if (b->tree->kind != NODE_STRING) {
        if (text.len > 0 && (text.data[0] == ',' || text.data[0] == ':'))
            text = json_text_from(text, 1);
        text.len -= text.len > 0 && (p->out[len - 1] == ',' || p->out[len - 1] == ':');
    }
    p->out[p->len] = ',';
    if (!json_builder_text(p->work, b, text))
        return false;
    output_discard(p, open, len);
    return p->flushed_bytes <= p->options.bytes_max || json_fail(p->work, JSON_TOO_LARGE);
}

/* Turns the outermost flat frames into trees until the buffer holds at most len_max bytes. */
static bool spill(struct json_parser *p, unsigned open, size_t len_max)
{
    while (flush(p, open)) {
        if (p->len <= len_max || p->trees == open)
            return true;
        if (!json_builder_init(p->work, &p->frames[++p->trees].builder, p->out[0]))
            return false;
        output_discard(p, open, 1);
    }
    return false;
}

/* Completes the innermost frame as a tree, which also resolves repeated names. */
static bool tree_close(struct json_parser *p, unsigned open)
{
    if (!spill(p, open, 0))
        return false;
    struct json v = {.tree = p->frames[p->trees--].builder.tree};
    bool done = true;
    if (json_text_bytes(v) <= JSON_FLAT_BYTES) {
        p->len = (uint32_t)json_read(v, 0, p->out, JSON_FLAT_BYTES).len;
        p->flushed_bytes -= p->len - 1;
    } else if (p->trees > 0) {
        done = json_builder_item(p->work, &p->frames[p->trees].builder, v);
    } else {
        p->result = json_node_hold(v.tree);
    }
    json_node_drop(&p->work->garbage, v.tree);
    return done;
}

/* ---- tokens ---- */

static hot_inline uint32_t output_len(const struct cursor *c)
{
    return (uint32_t)(c->to - c->p->out);
}

static hot_inline bool output_reserve(struct cursor *c, bool in_string)
{
    if (likely_true(c->to <= c->p->out + JSON_FLAT_BYTES))
        return true;
    c->p->len = output_len(c);
    bool done = spill(c->p, c->p->depth + in_string, JSON_FLAT_BYTES);
    c->to = c->p->out + c->p->len;
    return done;
}

static hot_inline bool output_close_tree(struct cursor *c, unsigned open)
{
    c->p->len = output_len(c);
    bool done = tree_close(c->p, open);
    c->to = c->p->out + c->p->len;
    return done;
}

static hot_inline bool reject(struct cursor *c, const char *error, size_t read)
{
    c->at += read;
    c->p->syntax_error = error;
    return json_fail(c->p->work, error);
}

static hot_inline struct slice unread(const struct cursor *c)
{
    return slice_from(c->at, (size_t)(c->end - c->at));
}

static hot_inline bool token_take(struct cursor *c, struct json_token token)
{
    if (likely_false(token.at_end) && !c->last)
        return false;
    if (likely_false(token.error != NULL))
        return reject(c, token.error, token.read);
    c->at += token.read;
    c->to += token.written;
    return true;
}

/* Skips white space. Returns false at the end of the input. */
static hot_inline bool token_find(struct cursor *c)
{
    for (; likely_true(c->at < c->end); c->at++)
        if (likely_true(*c->at > ' ') ||
            (*c->at != ' ' && *c->at != '\n' && *c->at != '\t' && *c->at != '\r'))
            return true;
    return false;
}

/* Notes a name of a flat object. A collision only costs time, so the hash needs no secret. */
static hot_inline void name_note(struct cursor *c)
{
    const uint64_t odd = 0x9e3779b97f4a7c15;
    struct json_parser *p = c->p;
    struct json_frame *f = c->frame;
    const uint8_t *at = p->out + f[1].start + 1;
    uint64_t mixed = 0;
    for (; c->to - at >= 8; at += 8)
        mixed = __builtin_bswap64((mixed ^ bytes_load64(at)) * odd);
    mixed ^= bytes_load64(at) & ((UINT64_C(1) << 8 * (c->to - at)) - 1);
    uint32_t hash = (uint32_t)(mixed * odd >> 32);
    uint64_t *word = &f->seen[hash >> 30], bit = UINT64_C(1) << (hash >> 24 & 63);
    if (likely_false(*word & bit))
        for (uint32_t i = f->first_name; i < p->name_count && !f->may_repeat; i++)
            f->may_repeat = p->names[i] == hash;
    *word |= bit;
    if (likely_true(p->name_count < count_of(p->names)))
        p->names[p->name_count++] = hash;
    else
        f->may_repeat = true;
}

static hot_inline bool string_continue(struct cursor *c, bool is_name)
{
    c->state = is_name ? IN_NAME : IN_STRING;
    for (;;) {
        if (!output_reserve(c, true))
            return false;
        byte_block block = byte_block_load(c->at, c->end);
        uint32_t stops = byte_mask((block == '"') | (block == '\\') | (block < 0x20));
        size_t plain = stops ? (size_t)__builtin_ctz(stops) : BYTE_BLOCK;
        memcpy(c->to, &block, BYTE_BLOCK);
        c->at += plain;
        c->to += plain;
        if (!stops)
            continue;
        if (likely_false(c->at == c->end))
            return false;
        if (likely_true(*c->at == '"'))
            break;
        if (!token_take(c, json_token_special(unread(c), c->to)))
            return false;
    }
    c->at++;
    c->state = is_name ? COLON : AFTER_VALUE;
    if (likely_false(c->p->trees > c->p->depth))
        return output_close_tree(c, c->p->trees);
    if (is_name && c->p->trees < c->p->depth)
        name_note(c);
    *c->to++ = '"';
    return true;
}

static hot_inline bool string_begin(struct cursor *c, bool is_name)
{
    c->frame[1].start = output_len(c);
    *c->to++ = *c->at++;
    return string_continue(c, is_name);
}

static hot_inline bool container_begin(struct cursor *c)
{
    struct json_parser *p = c->p;
    bool is_object = *c->at == '{';
    if (p->depth == p->options.depth_max)
        return reject(c, "recursion limit exceeded", 1);
    if (++p->depth > p->deepest)
        p->deepest = p->depth;
    *++c->frame = (struct json_frame){.start = output_len(c),
                                      .first_name = p->name_count,
                                      .closer = is_object ? '}' : ']',
                                      .mixed = is_object};
    c->state = is_object ? FIRST_NAME : FIRST_VALUE;
    *c->to++ = *c->at++;
    return true;
}

static hot_inline bool container_end(struct cursor *c)
{
    const struct json_frame *f = c->frame--;
    unsigned open = c->p->depth--;
    c->p->name_count = f->first_name;
    c->state = AFTER_VALUE;
    c->at++;
    if (likely_false(c->p->trees == open || f->may_repeat))
        return output_close_tree(c, open);
    *c->to++ = f->closer;
    return true;
}

/* ---- grammar ---- */

static hot_inline bool name_read(struct cursor *c)
{
    if (likely_true(*c->at == '"'))
        return string_begin(c, true);
    if (*c->at != '}')
        return reject(c, "key must be a string", 1);
    return c->state == FIRST_NAME ? container_end(c) : reject(c, "trailing comma", 1);
}

static hot_inline bool colon_read(struct cursor *c)
{
    if (likely_false(*c->at != ':'))
        return reject(c, "expected `:`", 1);
    *c->to++ = *c->at++;
    c->state = VALUE;
    return true;
}

static hot_inline bool value_read(struct cursor *c)
{
    uint8_t first = *c->at;
    struct json_token token;
    if (first == '-' || (unsigned)(first - '0') <= 9) {
        token = json_token_number(unread(c), c->to,
                                  c->frame->mixed ? JSON_AS_GIVEN : c->p->options.precision);
    } else {
        c->frame->mixed = true;
        if (first == '"')
            return string_begin(c, false);
        if ((first | 0x20) == '{')
            return container_begin(c);
        if (first == ']' && c->frame->closer == ']')
            return c->state == FIRST_VALUE ? container_end(c) : reject(c, "trailing comma", 1);
        token = json_token_literal(unread(c), c->to);
    }
    if (!token_take(c, token))
        return false;
    c->state = AFTER_VALUE;
    return true;
}

static hot_inline bool separator_read(struct cursor *c)
{
    uint8_t closer = c->frame->closer;
    if (likely_false(closer == 0)) {
        if (!c->p->work->unlimited || c->p->work->quirks & JSON_STRICT_ARGUMENTS)
            return reject(c, "trailing characters", 1);
        c->at = c->end; /* RedisJSON used to ignore this text, and to propagate it */
        return false;
    }
    if (*c->at == closer)
        return container_end(c);
    if (likely_false(*c->at != ','))
        return reject(c, closer == ']' ? "expected `,` or `]`" : "expected `,` or `}`", 1);
    *c->to++ = *c->at++;
    c->state = closer == ']' ? VALUE : NAME;
    return true;
}

/* Reads up to one member or element, with its separator. */
static hot_inline bool step(struct cursor *c)
{
    if ((c->state == NAME || c->state == FIRST_NAME) && !(token_find(c) && name_read(c)))
        return false;
    if (c->state == COLON && !(token_find(c) && colon_read(c)))
        return false;
    if (c->state <= FIRST_VALUE && !(token_find(c) && value_read(c)))
        return false;
    return c->state != AFTER_VALUE || (token_find(c) && separator_read(c));
}

static const char *eof_error(enum state state, uint8_t closer)
{
    if (state >= IN_STRING)
        return JSON_EOF_IN_STRING;
    if (state == VALUE || state == NAME)
        return JSON_EOF_IN_VALUE;
    return closer == ']' ? "EOF while parsing a list" : "EOF while parsing an object";
}

size_t json_parser_feed(struct json_parser *p, struct slice input, bool last)
{
    struct cursor c = {
        p,        input.data, input.data + input.len, p->out + p->len, &p->frames[p->depth],
        p->state, last};
    if (c.state < IN_STRING || string_continue(&c, c.state == IN_NAME))
        while (output_reserve(&c, false) && step(&c))
            continue;
    if (last && !p->work->error && (c.state != AFTER_VALUE || p->depth > 0))
        reject(&c, eof_error(c.state, c.frame->closer), 0);
    p->state = (uint8_t)c.state;
    p->len = output_len(&c);
    return (size_t)(c.at - input.data);
}

/* Adds the position of the last byte read to the error. */
static void error_locate(struct json_work *w, const char *error, struct slice read)
{
    size_t line = 1, column = 0;
    w->error = NULL;
    for (size_t i = 0; i < read.len && json_spend(w, 1); i++) {
        line += read.data[i] == '\n';
        column = read.data[i] == '\n' ? 0 : column + 1;
    }
    json_failf(w, "%s at line %zu column %zu", error, line, column);
}

bool json_parse(struct json_work *w, struct slice text, struct json_parse_options options,
                struct json_parsed *parsed)
{
    struct json_parser p;
    json_parser_init(&p, w, options);
    size_t at = 0;
    for (bool last = false; !last;) {
        last = text.len - at <= JSON_WINDOW_BYTES;
        size_t len = last ? text.len - at : JSON_WINDOW_BYTES;
        if (!json_spend(w, 50 + 3 * len))
            break;
        at += json_parser_feed(&p, slice_from(text.data + at, len), last);
    }
    if (p.syntax_error && at > 0 && text.data[at - 1] >= 0x80 &&
        p.syntax_error != JSON_EOF_IN_STRING && json_utf8_len(json_text_from(text, at - 1)) == 0)
        w->error = "Couldn't parse as UTF-8 string";
    else if (p.syntax_error)
        error_locate(w, p.syntax_error, slice_from(text.data, at));
    *parsed = (struct json_parsed){json_parser_value(&p), p.deepest};
    bool done = !w->error && json_keep(w, &parsed->value);
    json_parser_end(&p);
    return done;
}
