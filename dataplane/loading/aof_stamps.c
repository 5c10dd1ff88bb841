#include "aof_stamps.h"
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof_frame.h"
#include "heartbeats.h"
#include "site_record_log.h"

#define TAIL_MAX_BYTES (2 * SITE_HEARTBEATS_MAX_BYTES)
#define PING_HEAD "*2\r\n$4\r\nPING\r\n$"
#define LINE_END_BYTES 2
#define FILE_BYTES_PER_LOG_BYTE 3 /* at worst, each PING has a header */

/* Returns the length of the stamp with which the bytes end, or 0. A stamp has only one asterisk. */
static size_t last_stamp_len(struct slice bytes, const char *replid)
{
    const uint8_t *start = memrchr(bytes.data, '*', bytes.len), *end = bytes.data + bytes.len;
    size_t len = start ? (size_t)(end - start) : 0, head_len = strlen(PING_HEAD);
    if (len <= head_len + LINE_END_BYTES || memcmp(start, PING_HEAD, head_len) != 0)
        return 0;
    const uint8_t *newline = memchr(start + head_len, '\n', len - head_len - LINE_END_BYTES);
    struct site_stamp stamp;
    if (!newline)
        return 0;
    struct slice argument = slice_from(newline + 1, (size_t)(end - newline) - 1 - LINE_END_BYTES);
    return site_stamp_parse(argument, &stamp) && strcmp(stamp.at.id, replid) == 0 ? len : 0;
}

/* The same for any heartbeat. A primary with replicas logs the plain ones between its stamps.
 * Without replid, a SELECT counts too, although the first one of a file is not from the stream. */
static size_t last_heartbeat_len(struct slice bytes, const char *replid)
{
    if (!replid)
        return idle_command_last_len(bytes);
    size_t len = heartbeat_last_len(bytes);
    return len > 0 ? len : last_stamp_len(bytes, replid);
}

/* The same for the header of a frame and a shutdown's annotation, which are no part of the stream.
 */
static size_t last_header_len(struct slice bytes)
{
    if (bytes_end_with(bytes, HISTORY_ANNOTATION_END))
        return strlen(HISTORY_ANNOTATION_END);
    size_t len = bytes.len < AOF_FRAME_HEADER_SIZE ? bytes.len : AOF_FRAME_HEADER_SIZE;
    const uint8_t *end = bytes.data + bytes.len, *start = memrchr(end - len, '#', len);
    len = start ? (size_t)(end - start) : 0;
    bool is_header = len > strlen(AOF_FRAME_MAGIC) &&
                     memcmp(start, AOF_FRAME_MAGIC, strlen(AOF_FRAME_MAGIC)) == 0 &&
                     memchr(start, '\n', len) == end - 1;
    return is_header ? len : 0;
}

static struct text tail_read(int fd, uint64_t max_bytes)
{
    struct text tail = {0};
    struct stat file;
    if (fstat(fd, &file) != 0)
        return tail;
    size_t len = (uint64_t)file.st_size < max_bytes ? (size_t)file.st_size : max_bytes;
    if (len > 0 && text_grow(&tail, len, true) &&
        pread(fd, tail.data, len, file.st_size - (off_t)len) == (ssize_t)len)
        tail.len = len;
    return tail;
}

static struct text heartbeats_read(const struct aof *a, const char *replid, uint64_t max_bytes)
{
    const char *name = a->manifest.files[a->manifest.count - 1].name;
    int fd = openat(a->folder_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return (struct text){0};
    struct text tail = tail_read(fd, FILE_BYTES_PER_LOG_BYTE * TAIL_MAX_BYTES);
    close(fd);
    size_t first = tail.len; /* the heartbeats are collected at the end, without the headers */
    for (size_t unread = tail.len; unread > 0;) {
        const struct slice before = slice_from(tail.data, unread);
        size_t header_len = last_header_len(before);
        size_t len = header_len > 0 ? 0 : last_heartbeat_len(before, replid);
        if (header_len + len == 0 || tail.len - first + len > max_bytes)
            break;
        unread -= header_len + len;
        first -= len;
        memmove(tail.data + first, tail.data + unread, len);
    }
    tail.len -= first;
    if (tail.len > 0)
        memmove(tail.data, tail.data + first, tail.len);
    return tail;
}

struct text aof_stamps_read(const struct aof *a, const struct aof_resume *point)
{
    return heartbeats_read(a, point->replid,
                           point->offset < TAIL_MAX_BYTES ? point->offset : TAIL_MAX_BYTES);
}

uint64_t aof_idle_bytes(const struct aof *a)
{
    struct text idle = heartbeats_read(a, nullptr, TAIL_MAX_BYTES);
    free(idle.data);
    return idle.len;
}
