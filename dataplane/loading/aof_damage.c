#include "aof_damage.h"
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include "rdb_crc.h"
#include "rdb_format.h"

constexpr size_t CHUNK_BYTES = 16384;

/* Returns the next bytes below `end`, or none after an error, with errno set. */
static struct slice chunk_read(int fd, uint64_t at, uint64_t end, uint8_t chunk[CHUNK_BYTES])
{
    errno = EIO;
    ssize_t len = pread(fd, chunk, end - at < CHUNK_BYTES ? end - at : CHUNK_BYTES, (off_t)at);
    return slice_from(chunk, len > 0 ? (size_t)len : 0);
}

/* Returns false and sets errno unless the bytes up to `end` are readable and intact. */
static bool reader_advance(struct aof_reader *r, int fd, uint64_t from, uint64_t end)
{
    uint8_t chunk[CHUNK_BYTES];
    while (from + r->offset < end) {
        const struct slice bytes = chunk_read(fd, from + r->offset, end, chunk);
        if (bytes.len == 0 || !aof_reader_feed(r, bytes))
            return false;
    }
    return true;
}

void aof_frame_read_on(struct aof_reader *r, int fd, uint64_t from, uint64_t end)
{
    if (r->state == AOF_READER_BODY && r->frame.len <= end - from - r->body_offset)
        (void)reader_advance(r, fd, from, from + r->body_offset + r->frame.len);
}

static bool header_rewrite(int fd, struct aof_reader *r, uint64_t from, uint64_t end)
{
    char text[AOF_FRAME_HEADER_SIZE];
    if (!reader_advance(r, fd, from, end))
        return false;
    if (r->state != AOF_READER_BODY)
        return true;
    const struct slice header = aof_reader_seal(r, text);
    for (size_t done = 0; done < header.len;) {
        ssize_t len = pwrite(fd, header.data + done, header.len - done,
                             (off_t)(from + r->frame.offset + done));
        if (len < 0)
            return false;
        done += (size_t)len;
    }
    return fdatasync(fd) == 0;
}

bool aof_frame_end(const struct aof *a, const char *name, const struct aof_reader *r, uint64_t from,
                   uint64_t end)
{
    if (r->header_bytes == 0)
        return true;
    /* An incomplete transaction can begin in an earlier frame than the last. */
    struct aof_reader again = {.offset = from + r->frame.offset <= end ? r->frame.offset : 0};
    int fd = openat(a->folder_fd, name, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool written = header_rewrite(fd, &again, from, end);
    int error = errno;
    close(fd);
    errno = error;
    return written;
}

static bool rdb_is_damaged(int fd)
{
    uint8_t chunk[CHUNK_BYTES];
    uint64_t stored, crc = 0;
    struct stat file;
    if (fstat(fd, &file) != 0 || file.st_size < (off_t)sizeof(stored))
        return false;
    uint64_t end = (uint64_t)file.st_size - sizeof(stored);
    if (pread(fd, &stored, sizeof(stored), (off_t)end) != sizeof(stored) || stored == 0)
        return false; /* rdbchecksum no */
    for (uint64_t at = 0; at < end;) {
        const struct slice bytes = chunk_read(fd, at, end, chunk);
        bool is_compressed = at == 0 && bytes.len >= strlen(RDB_COMPRESSED_MAGIC) &&
                             memcmp(chunk, RDB_COMPRESSED_MAGIC, strlen(RDB_COMPRESSED_MAGIC)) == 0;
        if (bytes.len == 0 || is_compressed)
            return false;
        crc = rdb_crc(crc, bytes.data, bytes.len);
        at += bytes.len;
    }
    return crc != le64toh(stored);
}

bool aof_base_is_damaged(const struct aof *a, const char *name)
{
    const char *suffix = strrchr(name, '.');
    if (!suffix || strcmp(suffix, ".rdb") != 0)
        return false; /* commands can follow the checksum */
    int fd = openat(a->folder_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_damaged = rdb_is_damaged(fd);
    close(fd);
    return is_damaged;
}
