#include "json_reply.h"

#define ITEM_COST 40

bool json_format_parse(struct json_call *j, struct slice word, enum json_format rejected,
                       enum json_format *format)
{
    static const char *const names[] = {"STRING", "STRINGS", "EXPAND1", "EXPAND"};
    for (*format = 0; *format < count_of(names); ++*format)
        if (*format != rejected && slice_equal(word, slice_str(names[*format])))
            return true;
    return json_fail(&j->work, "ERR wrong reply format");
}

static bool size_check(struct json_call *j, size_t bytes)
{
    return j->settled || j->reply_bytes + bytes <= j->document_bytes + JSON_REPLY_EXCESS_MAX ||
           json_fail(&j->work, "ERR reply exceeds the size of the document by more than 1 GB");
}

/* ---- text ---- */

/* A bulk string starts with its length, so a first pass measures the text. That pass also fills the
 * buffer, and a text that fits needs no second one. */
struct printer {
    struct json_call *j;
    const struct json_layout *layout;
    bool measures;
    size_t len; /* of the text in the first pass; of the buffer's content in the second */
    unsigned depth;
    uint8_t buffer[4096];
};

static void put_overflow(struct printer *p, struct slice text)
{
    if (p->measures) {
        p->len += text.len;
        size_check(p->j, p->len);
        return;
    }
    while (text.len > 0) {
        reply_raw(p->j->call->reply, slice_from(p->buffer, p->len));
        json_spend(&p->j->work, p->len);
        p->len = text.len < sizeof(p->buffer) ? text.len : sizeof(p->buffer);
        memcpy(p->buffer, text.data, p->len);
        text = json_text_from(text, p->len);
    }
}

static inline void put(struct printer *p, struct slice text)
{
    if (p->len + text.len > sizeof(p->buffer)) {
        put_overflow(p, text);
    } else if (text.len > 0) {
        memcpy(p->buffer + p->len, text.data, text.len);
        p->len += text.len;
    }
}

static void put_line(struct printer *p)
{
    put(p, p->layout->newline);
    for (unsigned i = 0; i < p->depth; i++)
        put(p, p->layout->indent);
    json_spend(&p->j->work, 5 * (size_t)p->depth);
}

static inline void put_open(struct printer *p, bool is_object)
{
    put(p, slice_from(is_object ? "{" : "[", 1));
    p->depth++;
}

static inline void put_close(struct printer *p, bool is_object, bool is_empty)
{
    p->depth--;
    if (p->layout && !is_empty)
        put_line(p);
    put(p, slice_from(is_object ? "}" : "]", 1));
}

static void put_stored(struct printer *p, struct json v)
{
    size_t len = json_text_bytes(v);
    if (!json_is_tree(v)) {
        put(p, json_text(v));
    } else if (p->measures && p->len + len > sizeof(p->buffer)) {
        put_overflow(p, slice_from(NULL, len));
    } else {
        for (size_t at = 0; at < len;) {
            struct slice part = json_peek(v, at);
            put(p, part);
            at += part.len;
        }
    }
}

/* Starts an element, or a member if there is a name. Returns false if the command has failed. */
static inline bool put_item(struct printer *p, bool is_first, struct json name)
{
    if (!is_first)
        put(p, slice_str(","));
    if (p->layout)
        put_line(p);
    if (name.text) {
        put_stored(p, name);
        put(p, slice_str(":"));
        if (p->layout)
            put(p, p->layout->space);
    }
    return json_spend(&p->j->work, ITEM_COST);
}

static void put_value(struct printer *p, struct json v)
{
    if (!p->layout || !(json_kind(v) & JSON_IS_CONTAINER)) {
        put_stored(p, v);
        return;
    }
    bool is_object = json_kind(v) == JSON_IS_OBJECT, is_empty = true;
    struct json_iter it = json_items(v, 0);
    put_open(p, is_object);
    for (struct json item; (item = json_next(&it)).text; is_empty = false) {
        if (!put_item(p, is_empty, is_object ? item : JSON_NONE))
            break;
        item = is_object ? json_next(&it) : item;
        json_spend(&p->j->work, item.len / 4);
        put_value(p, item);
    }
    put_close(p, is_object, is_empty);
}

static void put_matches(struct printer *p, const struct json_result *r)
{
    const struct json_match *first = r->matches.first;
    if (r->is_legacy) {
        put_value(p, first->value);
        return;
    }
    put_open(p, false);
    for (const struct json_match *m = first; m && put_item(p, m == first, JSON_NONE); m = m->next)
        put_value(p, m->value.text ? m->value : JSON_LITERAL("null"));
    put_close(p, false, !first);
}

static void put_results(struct printer *p, const struct json_result *first)
{
    if (first && !first->name.text) {
        put_matches(p, first);
        return;
    }
    put_open(p, true);
    for (const struct json_result *r = first; r && put_item(p, r == first, r->name); r = r->next)
        put_matches(p, r);
    put_close(p, true, !first);
}

bool json_reply_text(struct json_call *j, const struct json_result *results,
                     const struct json_layout *layout)
{
    struct reply *r = j->call->reply;
    struct printer p;
    p.j = j;
    p.layout = layout;
    p.measures = true;
    p.len = p.depth = 0;
    put_results(&p, results);
    j->reply_bytes += p.len;
    if (!size_check(j, 0) || !json_call_expect(j, p.len / 2))
        return false;
    if (p.len <= sizeof(p.buffer)) {
        reply_bulk(r, slice_from(p.buffer, p.len));
        return true;
    }
    bool settled = j->settled;
    j->settled = true;
    reply_bulk_begin(r, p.len);
    p.measures = false;
    p.len = 0;
    put_results(&p, results);
    reply_raw(r, slice_from(p.buffer, p.len));
    reply_bulk_end(r);
    j->settled = settled;
    return true;
}

/* ---- RESP types ---- */

bool json_reply_expect(struct json_call *j, struct json v, enum json_format format)
{
    size_t bytes = v.text ? json_text_bytes(v) : 0;
    j->reply_bytes += bytes;
    return size_check(j, 0) &&
           json_call_expect(j, ITEM_COST + (format >= FORMAT_EXPAND ? 8 * bytes : bytes / 2));
}

static void string_reply(struct json_call *j, struct json v)
{
    struct json_iter it = json_content(v);
    reply_bulk_begin(j->call->reply, json_length(v));
    for (struct slice part; (part = json_next_decoded(&it)).len > 0;) {
        reply_raw(j->call->reply, part);
        if (!json_spend(&j->work, 20 + part.len))
            return;
    }
    reply_bulk_end(j->call->reply);
}

static void container_reply(struct json_call *j, struct json v, enum json_format format)
{
    struct reply *r = j->call->reply;
    bool is_object = json_kind(v) == JSON_IS_OBJECT;
    size_t length = json_length(v);
    if (format == FORMAT_RESP) {
        reply_array(r, 1 + (length << is_object));
        reply_status(r, is_object ? "{" : "[");
    } else if (format == FORMAT_EXPAND && is_object) {
        reply_map(r, length);
    } else {
        reply_array(r, length);
    }
    struct json_iter it = json_items(v, 0);
    for (struct json item; !j->work.error && (item = json_next(&it)).text;) {
        json_reply_value(j, item, format, NULL);
        if (format == FORMAT_NAMES)
            json_spend(&j->work, json_next(&it).len / 4);
    }
}

void json_reply_value(struct json_call *j, struct json v, enum json_format format,
                      const struct json_layout *layout)
{
    struct reply *r = j->call->reply;
    enum json_kind kind = v.text ? json_kind(v) : JSON_IS_NULL;
    json_spend(&j->work, ITEM_COST + v.len);
    if (v.text &&
        (format <= FORMAT_STRINGS || (format == FORMAT_EXPAND1 && kind >= JSON_IS_STRING))) {
        struct json_match m = {.value = v};
        json_reply_text(j, &(struct json_result){.matches.first = &m, .is_legacy = true}, layout);
    } else if (kind == JSON_IS_NULL) {
        reply_null(r);
    } else if (kind == JSON_IS_BOOLEAN && format == FORMAT_RESP) {
        reply_status(r, v.text[0] == 't' ? "true" : "false");
    } else if (kind == JSON_IS_BOOLEAN) {
        reply_bool(r, v.text[0] == 't');
    } else if (kind == JSON_IS_NUMBER) {
        struct json_number n = json_number_of(json_text(v));
        if (n.is_integer)
            reply_i64(r, n.integer);
        else
            reply_double(r, n.real);
    } else if (kind == JSON_IS_STRING) {
        string_reply(j, v);
    } else {
        container_reply(j, v, format);
    }
}

void json_reply_matches(struct json_call *j, const struct json_matches *matches,
                        enum json_format format, const struct json_layout *layout)
{
    reply_array(j->call->reply, matches->count);
    for (const struct json_match *m = matches->first; m && !j->work.error; m = m->next)
        json_reply_value(j, m->value, format, layout);
}
