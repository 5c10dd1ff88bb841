#include "hello_reply.h"

static void value_note(struct hello_reply *h, const struct resp_value *v)
{
    h->is_error |= v->type == '-';
    /* The version is the first integer after the module's name. */
    if (v->type == ':' && h->module == JSON_MODULE_REDIS && h->json_version == JSON_VERSION_UNKNOWN)
        h->json_version = (uint32_t)v->number;
    if (v->type == '*' && v->number > 0)
        h->values_after += (uint64_t)v->number;
    if (h->follows_name && slice_equal(v->text, slice_str("json")))
        h->module = JSON_MODULE_VALKEY;
    else if (h->follows_name && slice_equal(v->text, slice_str("ReJSON")))
        h->module = JSON_MODULE_REDIS;
    h->follows_name = slice_equal(v->text, slice_str("name"));
}

enum resp_read hello_reply_read(struct hello_reply *h, struct slice bytes, size_t *used)
{
    const struct resp_value *v = &h->reader.value;
    for (struct slice in = bytes;;) {
        size_t before = in.len;
        enum resp_read result = resp_reader_take(&h->reader, h->line, sizeof(h->line), &in);
        *used = bytes.len - in.len;
        h->bytes += before - in.len;
        if (result == READ_INVALID || h->bytes > HELLO_REPLY_MAX_BYTES)
            return READ_INVALID;
        if (result == READ_MORE)
            return READ_MORE;
        if (!strchr("+-:$*", v->type) || (v->type != ':' && v->number > HELLO_REPLY_MAX_BYTES))
            return READ_INVALID;
        if (result == READ_PART)
            continue;
        value_note(h, v);
        if (h->values_after-- == 0)
            return READ_DONE;
    }
}
