#include "string_match.h"
#include <inttypes.h>
#include <stdio.h>
#include "string_value.h"
#define XXH_INLINE_ALL
#include <xxhash.h>

static bool is_long(struct call *c, size_t len)
{
    return call_is_long(c, len / WORK_BYTES_PER_ELEMENT);
}

static bool same_bytes(struct call *c, const struct entry *e, struct slice wanted)
{
    for (size_t at = 0; at < wanted.len;) {
        struct slice chunk = string_peek(e, at);
        if (memcmp(chunk.data, wanted.data + at, chunk.len) != 0)
            return false;
        at += chunk.len;
        call_pace(c, work_cost(chunk.len));
    }
    return true;
}

bool string_digest(struct call *c, const struct entry *e, char text[STRING_DIGEST_LEN + 1])
{
    size_t len = entry_string_len(e);
    XXH64_hash_t digest;
    if (is_long(c, len))
        return false;
    if (entry_big(e)) {
        XXH3_state_t state;
        XXH3_INITSTATE(&state);
        XXH3_64bits_reset(&state);
        for (size_t at = 0; at < len;) {
            struct slice chunk = string_peek(e, at);
            XXH3_64bits_update(&state, chunk.data, chunk.len);
            at += chunk.len;
            call_pace(c, work_cost(chunk.len));
        }
        digest = XXH3_64bits_digest(&state);
    } else {
        digest = XXH3_64bits(entry_string(e).data, len);
    }
    snprintf(text, STRING_DIGEST_LEN + 1, "%016" PRIx64, (uint64_t)digest);
    return true;
}

/* Returns false after an error reply if wanted does not have the length of a digest. */
static bool check_digest(struct call *c, struct slice wanted)
{
    if (wanted.len == STRING_DIGEST_LEN)
        return true;
    reply_error(c->reply, "ERR must be exactly 16 hexadecimal characters");
    return false;
}

enum string_match string_match(struct call *c, const struct entry *e, unsigned flags,
                               struct slice wanted)
{
    char text[STRING_DIGEST_LEN + 1];
    bool same = false;
    if (!string_check_type(c, e))
        return STRING_MATCH_FAILED;
    if (e && flags & (SET_IFDEQ | SET_IFDNE)) {
        if (!check_digest(c, wanted) || !string_digest(c, e, text))
            return STRING_MATCH_FAILED;
        same = slice_equal_word(wanted, text);
    } else if (e && entry_string_len(e) == wanted.len) {
        if (is_long(c, wanted.len))
            return STRING_MATCH_FAILED;
        same = same_bytes(c, e, wanted);
    }
    return same == !(flags & (SET_IFNE | SET_IFDNE)) ? STRING_MATCHES : STRING_DIFFERS;
}
