#include "heartbeats.h"
#include <string.h>
#include <strings.h>
#include "numbers.h"

#define MESSAGE_HEAD "*3\r\n$7\r\nPUBLISH\r\n"
#define SELECT_HEAD "*2\r\n$6\r\nSELECT\r\n"
constexpr size_t MESSAGE_BYTES_MAX = 1024;
constexpr size_t LINE_END_BYTES = 2;

static bool begins_with(struct slice bytes, const char *head)
{
    constexpr size_t name_at = 8;
    return bytes.len > strlen(head) && memcmp(bytes.data, head, name_at) == 0 &&
           strncasecmp((const char *)bytes.data, head, strlen(head)) == 0;
}

bool heartbeat_is_message(struct slice bytes)
{
    return begins_with(bytes, MESSAGE_HEAD);
}

/* Returns the end of the bulk string at that place, or nullptr. */
static const uint8_t *bulk_skip(const uint8_t *at, const uint8_t *end)
{
    const uint8_t *digits_end = at && at < end ? memchr(at, '\r', (size_t)(end - at)) : nullptr;
    uint64_t len;
    if (!digits_end || *at != '$' ||
        !parse_u64(slice_from(at + 1, (size_t)(digits_end - at) - 1), &len) ||
        len > MESSAGE_BYTES_MAX || len + 2 * LINE_END_BYTES > (size_t)(end - digits_end))
        return nullptr;
    return digits_end + len + 2 * LINE_END_BYTES;
}

/* Returns the length of the last command if it has that beginning and so many more arguments, or 0.
 * A command with an asterisk in an argument is not found. */
static size_t command_last_len(struct slice bytes, const char *head, unsigned arguments)
{
    size_t len = bytes.len < MESSAGE_BYTES_MAX ? bytes.len : MESSAGE_BYTES_MAX;
    const uint8_t *end = bytes.data + bytes.len,
                  *start = len > 0 ? memrchr(end - len, '*', len) : nullptr;
    if (!start || !begins_with(slice_from(start, (size_t)(end - start)), head))
        return 0;
    const uint8_t *at = start + strlen(head);
    for (unsigned i = 0; i < arguments; i++)
        at = bulk_skip(at, end);
    return at == end ? (size_t)(end - start) : 0;
}

size_t heartbeat_last_len(struct slice bytes)
{
    if (bytes_end_with(bytes, HEARTBEAT_PING))
        return strlen(HEARTBEAT_PING);
    if (bytes_end_with(bytes, HEARTBEAT_GETACK))
        return strlen(HEARTBEAT_GETACK);
    return command_last_len(bytes, MESSAGE_HEAD, 2);
}

size_t idle_command_last_len(struct slice bytes)
{
    size_t len = heartbeat_last_len(bytes);
    return len > 0 ? len : command_last_len(bytes, SELECT_HEAD, 1);
}
