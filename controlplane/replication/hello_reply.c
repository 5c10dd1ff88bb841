#include "hello_reply.h"
#include "numbers.h"

static enum hello_result value_end(struct hello_reply *h)
{
    if (h->values_after == 0)
        return HELLO_COMPLETE;
    h->values_after--;
    return HELLO_INCOMPLETE;
}

static enum hello_result bulk_end(struct hello_reply *h, struct slice text)
{
    if (h->follows_name && slice_equal(text, slice_str("json\r\n")))
        h->module = JSON_MODULE_VALKEY;
    else if (h->follows_name && slice_equal(text, slice_str("ReJSON\r\n")))
        h->module = JSON_MODULE_REDIS;
    h->follows_name = slice_equal(text, slice_str("name\r\n"));
    return value_end(h);
}

static enum hello_result line_end(struct hello_reply *h, struct slice line)
{
    int64_t count;
    uint8_t type = line.data[0];
    h->is_error |= type == '-';
    /* The version is the first integer after the module's name. */
    if (type == ':' && h->module == JSON_MODULE_REDIS && h->json_version == JSON_VERSION_UNKNOWN &&
        line.len > 3 && parse_i64(slice_from(line.data + 1, line.len - 3), &count))
        h->json_version = (uint32_t)count;
    if (type == '+' || type == '-' || type == ':')
        return value_end(h);
    if ((type != '*' && type != '$') || line.len < 4 ||
        !parse_i64(slice_from(line.data + 1, line.len - 3), &count) ||
        count > HELLO_REPLY_MAX_BYTES)
        return HELLO_INVALID;
    if (type == '$' && count >= 0) {
        h->bulk_left = (uint64_t)count + 2;
        return HELLO_INCOMPLETE;
    }
    h->values_after += count > 0 ? (uint64_t)count : 0;
    return value_end(h);
}

static enum hello_result byte_read(struct hello_reply *h, uint8_t byte)
{
    if (++h->bytes > HELLO_REPLY_MAX_BYTES)
        return HELLO_INVALID;
    if (h->text_len < sizeof(h->text))
        h->text[h->text_len++] = (char)byte;
    bool in_bulk = h->bulk_left > 0;
    if (in_bulk ? --h->bulk_left > 0 : byte != '\n')
        return HELLO_INCOMPLETE;
    struct slice text = slice_from(h->text, h->text_len);
    h->text_len = 0;
    return in_bulk ? bulk_end(h, text) : line_end(h, text);
}

enum hello_result hello_reply_read(struct hello_reply *h, struct slice bytes, size_t *used)
{
    enum hello_result result = HELLO_INCOMPLETE;
    for (*used = 0; result == HELLO_INCOMPLETE && *used < bytes.len; ++*used)
        result = byte_read(h, bytes.data[*used]);
    return result;
}
