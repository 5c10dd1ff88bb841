#include "payload.h"
#include <string.h>
#include "numbers.h"

static struct slice rest_of(struct slice s, size_t from)
{
    return slice_from(s.data + from, s.len - from);
}

/* "$<len>" or "$EOF:<mark>" */
static enum payload_result head_take(struct payload *p, struct slice *in)
{
    int64_t size;
    enum resp_read result = resp_line_take(&p->reader, p->head, sizeof(p->head), in);
    struct slice line = slice_from(p->head, p->reader.len);
    if (result == READ_MORE || line.len == 0) /* an empty line is a keep-alive */
        return PAYLOAD_MORE;
    if (result == READ_INVALID || line.data[0] == '-')
        return line.data[0] == '-' ? PAYLOAD_REFUSED : PAYLOAD_BAD;
    p->begun = true;
    if (line.len == 5 + PAYLOAD_MARK_SIZE && memcmp(line.data, "$EOF:", 5) == 0) {
        p->marked = true;
        memcpy(p->mark, line.data + 5, PAYLOAD_MARK_SIZE);
        return PAYLOAD_MORE;
    }
    if (line.data[0] != '$' || !parse_i64(rest_of(line, 1), &size) || size <= 0)
        return PAYLOAD_BAD;
    p->size = p->left = (uint64_t)size;
    return PAYLOAD_MORE;
}

static enum payload_result counted_take(struct payload *p, struct slice *in, struct slice *piece)
{
    *piece = slice_from(in->data, in->len < p->left ? in->len : p->left);
    *in = rest_of(*in, piece->len);
    p->left -= piece->len;
    p->done = p->left == 0;
    return p->done ? PAYLOAD_DONE : PAYLOAD_MORE;
}

/* All but the last bytes is data for certain. Nothing comes behind the mark before we acknowledge.
 */
static enum payload_result marked_take(struct payload *p, struct slice *in, struct slice pieces[2])
{
    size_t total = p->tail_len + in->len;
    size_t give = total > PAYLOAD_MARK_SIZE ? total - PAYLOAD_MARK_SIZE : 0;
    size_t old = give < p->tail_len ? give : p->tail_len;
    memcpy(p->given, p->tail, old);
    pieces[0] = slice_from(p->given, old);
    pieces[1] = slice_from(in->data, give - old);
    struct slice kept = rest_of(*in, give - old);
    memmove(p->tail, p->tail + old, p->tail_len - old);
    memcpy(p->tail + p->tail_len - old, kept.data, kept.len);
    p->tail_len += kept.len - old;
    *in = rest_of(*in, in->len);
    p->done = p->tail_len == PAYLOAD_MARK_SIZE && memcmp(p->tail, p->mark, PAYLOAD_MARK_SIZE) == 0;
    return p->done ? PAYLOAD_DONE : PAYLOAD_MORE;
}

enum payload_result payload_take(struct payload *p, struct slice *in, struct slice pieces[2])
{
    pieces[0] = pieces[1] = slice_from(in->data, 0);
    if (!p->begun)
        return head_take(p, in);
    return p->marked ? marked_take(p, in, pieces) : counted_take(p, in, pieces);
}
