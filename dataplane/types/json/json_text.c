#include "json_text.h"
#include "byte_mask.h"
#include "check.h"
#include "hot.h"
#include "vec128.h"

/* What one block of a run passes on to the next. */
struct scan {
    uint32_t in_string; /* all bits or none */
    uint32_t escaped;   /* 1 if the next block starts with an escaped byte */
    int depth;
};

/* Returns the mask of the bytes within strings: the prefix XOR of the unescaped quotes, as in
 * Langdale and Lemire, "Parsing Gigabytes of JSON per Second". */
static hot_inline uint32_t scan_strings(struct scan *s, byte_block block)
{
    uint32_t inside = byte_mask(block == '"'), slashes = byte_mask(block == '\\');
    if (likely_false(slashes | s->escaped)) {
        uint64_t escaped = s->escaped;
        for (; slashes; slashes &= slashes - 1)
            escaped |= (slashes & -slashes & ~escaped) << 1;
        inside &= ~(uint32_t)escaped;
        s->escaped = (uint32_t)(escaped >> BYTE_BLOCK);
    }
#ifdef VEC128_CLMUL
    inside = (uint32_t)vec_low(vec_clmul(vec_make(inside, 0), 0, vec_make(UINT32_MAX, 0), 0));
#else
    for (unsigned shift = 1; shift < 32; shift *= 2)
        inside ^= inside << shift;
#endif
    inside ^= s->in_string;
    s->in_string = -(inside >> 31);
    return inside;
}

/* Returns the mask of the commas and colons that terminate the run's own items. */
static hot_inline uint32_t scan_block(struct scan *s, byte_block block)
{
    uint32_t outside = ~scan_strings(s, block);
    uint32_t opens = byte_mask((block | 0x20) == '{') & outside;
    uint32_t closes = byte_mask((block | 0x20) == '}') & outside;
    if (s->depth > __builtin_popcount(closes)) { /* the whole block is within one item */
        s->depth += __builtin_popcount(opens) - __builtin_popcount(closes);
        return 0;
    }
    uint32_t top = s->depth == 0 ? UINT32_MAX : 0;
    for (uint32_t brackets = opens | closes; brackets; brackets &= brackets - 1) {
        uint32_t bit = brackets & -brackets;
        s->depth += opens & bit ? 1 : -1;
        top = (top & (bit - 1)) | (s->depth == 0 ? -bit : 0);
    }
    return byte_mask((block == ',') | (block == ':')) & outside & top;
}

size_t json_run_offset(struct slice run, size_t position)
{
    struct scan s = {0};
    if (position == 0)
        return 0;
    for (size_t at = 0; at < run.len; at += BYTE_BLOCK) {
        uint32_t ends = scan_block(&s, byte_block_load(run.data + at, run.data + run.len));
        size_t count = (size_t)__builtin_popcount(ends);
        if (count >= position) {
            while (--position > 0)
                ends &= ends - 1;
            return at + (size_t)__builtin_ctz(ends) + 1;
        }
        position -= count;
    }
    return run.len;
}

size_t json_run_first(struct slice run)
{
    if (run.data[0] == '"' || (run.data[0] | 0x20) == '{')
        return json_run_offset(run, 1) - 1;
    size_t len = 1;
    while (len + 1 < run.len && run.data[len] != ',')
        len++;
    return len;
}

size_t json_run_count(struct slice run)
{
    struct scan s = {0};
    size_t count = run.len > 0;
    for (size_t at = 0; at + 1 < run.len; at += BYTE_BLOCK) {
        byte_block block = byte_block_load(run.data + at, run.data + run.len - 1);
        count += (size_t)__builtin_popcount(scan_block(&s, block));
    }
    return count;
}

/* A quote after a comma is not escaped, so a match cannot be the end of a longer name. */
static hot_inline bool name_ends_at(struct slice run, size_t colon, struct slice name)
{
    if (colon < name.len || run.data[colon - 2] != name.data[name.len - 2])
        return false;
    const uint8_t *start = run.data + colon - name.len;
    return (start == run.data || start[-1] == ',') && bytes_equal(start, name.data, name.len);
}

size_t json_run_find(struct slice run, struct slice name, size_t *position)
{
    struct scan s = {0};
    size_t members = 0;
    for (size_t at = 0; at < run.len; at += BYTE_BLOCK) {
        byte_block block = byte_block_load(run.data + at, run.data + run.len);
        uint32_t colons = scan_block(&s, block) & byte_mask(block == ':');
        for (; colons; colons &= colons - 1, members++) {
            size_t colon = at + (size_t)__builtin_ctz(colons);
            if (name_ends_at(run, colon, name)) {
                *position = 2 * members + 1;
                return colon + 1;
            }
        }
    }
    return 0;
}

/* ---- strings ---- */

uint8_t json_escape_letter(uint8_t letter)
{
    static const uint8_t bytes[256] = {['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
                                       ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t'};
    return bytes[letter];
}

size_t json_escape(uint8_t *to, struct slice bytes)
{
    static const uint8_t letters[256] = {['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b', ['\f'] = 'f',
                                         ['\n'] = 'n', ['\r'] = 'r',  ['\t'] = 't'};
    const uint8_t *start = to;
    for (size_t i = 0; i < bytes.len; i++) {
        uint8_t byte = bytes.data[i];
        if (letters[byte]) {
            *to++ = '\\';
            *to++ = letters[byte];
        } else if (byte < 0x20) {
            to = mempcpy(to, byte < 0x10 ? "\\u000" : "\\u001", 5);
            *to++ = (uint8_t) "0123456789abcdef"[byte & 15];
        } else {
            *to++ = byte;
        }
    }
    return (size_t)(to - start);
}

struct slice json_unescape_next(struct slice *text, uint8_t *byte)
{
    const uint8_t *at = text->data;
    if (at[0] != '\\') {
        const uint8_t *slash = memchr(at, '\\', text->len);
        size_t len = slash ? (size_t)(slash - at) : text->len;
        *text = json_text_from(*text, len);
        return slice_from(at, len);
    }
    if (at[1] == 'u')
        *byte = (uint8_t)((at[4] - '0') * 16 + (at[5] <= '9' ? at[5] - '0' : at[5] - 'a' + 10));
    else
        *byte = json_escape_letter(at[1]);
    *text = json_text_from(*text, at[1] == 'u' ? JSON_ESCAPE_MAX : 2);
    return slice_from(byte, 1);
}

size_t json_unescaped_len(struct slice text)
{
    size_t len = 0;
    uint8_t byte;
    while (text.len > 0)
        len += json_unescape_next(&text, &byte).len;
    return len;
}

/* RFC 3629, section 4. */
size_t json_utf8_len(struct slice text)
{
    uint8_t lead = text.data[0];
    size_t len = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
    if (lead < 0xc2 || lead > 0xf4 || text.len < len)
        return 0;
    for (size_t i = 1; i < len; i++)
        if ((text.data[i] & 0xc0) != 0x80)
            return 0;
    uint8_t low = lead == 0xe0 ? 0xa0 : lead == 0xf0 ? 0x90 : 0x80;
    uint8_t high = lead == 0xed ? 0x9f : lead == 0xf4 ? 0x8f : 0xbf;
    return text.data[1] >= low && text.data[1] <= high ? len : 0;
}
