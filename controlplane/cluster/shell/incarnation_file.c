#include "incarnation_file.h"
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof_position.h"
#include "dir_sync.h"
#include "file_mode.h"
#include "handover_record.h"
#include "numbers.h"

#define TEXT_SIZE (INCARNATION_SUBJECT_SIZE + 2 * NUMBER_TEXT_SIZE + 4)
#define WRITE_DELAY_MAX_S 10 /* between creating the file and writing it */

uint64_t incarnation_text_parse(struct slice text, const char *subject, uint64_t *created_s)
{
    uint64_t incarnation;
    bool valid = parse_u64(handover_field_take(&text, ' '), &incarnation) &&
                 parse_u64(handover_field_take(&text, ' '), created_s) &&
                 slice_equal(handover_field_take(&text, '\n'), slice_str(subject)) &&
                 text.data != NULL && text.len == 0;
    return valid ? incarnation : 0;
}

/* Returns the number of bytes read, or -1. Sets *touched if the inode has changed since the last
 * write, as after a chown, or a copy that preserves the modification time. */
static ssize_t file_read(const char *path, void *bytes, size_t size, struct statx *file,
                         bool *touched)
{
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return -1;
    bool known = statx(fd, "", AT_EMPTY_PATH, STATX_BASIC_STATS | STATX_BTIME, file) == 0;
    ssize_t len = known ? read(fd, bytes, size) : -1;
    close(fd);
    *touched |= known && (file->stx_ctime.tv_sec != file->stx_mtime.tv_sec ||
                          file->stx_ctime.tv_nsec != file->stx_mtime.tv_nsec);
    return len;
}

uint64_t incarnation_file_read(const char *path, const char *subject, bool *touched)
{
    char text[TEXT_SIZE];
    struct statx file;
    uint64_t created_s;
    ssize_t len = file_read(path, text, sizeof(text), &file, touched);
    if (len <= 0)
        return 0;
    uint64_t incarnation =
        incarnation_text_parse(slice_from(text, (size_t)len), subject, &created_s);
    if (incarnation == 0 ||
        (file.stx_mask & STATX_BTIME && (uint64_t)file.stx_btime.tv_sec > created_s))
        return 0;
    *touched |= (uint64_t)file.stx_ctime.tv_sec - created_s > WRITE_DELAY_MAX_S;
    return incarnation;
}

/* Writes in place, because a rename would advance the change time. A torn text is invalid. */
bool incarnation_file_write(const char *path, uint64_t incarnation, const char *subject)
{
    struct stat file;
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, DATA_FILE_MODE);
    if (fd < 0)
        return false;
    bool written = fstat(fd, &file) == 0 &&
                   dprintf(fd, "%" PRIu64 " %" PRIu64 " %s\n", incarnation,
                           (uint64_t)file.st_ctim.tv_sec, subject) > 0 &&
                   fsync(fd) == 0;
    int error = errno;
    close(fd);
    errno = error;
    return written && dir_sync_of(path);
}

bool incarnation_file_remove(const char *path)
{
    if (unlink(path) != 0 && errno != ENOENT)
        return false;
    return dir_sync_of(path) || errno == ENOENT;
}

uint64_t position_file_read(const char *path, uint64_t incarnation, bool *touched)
{
    uint64_t words[2];
    struct statx file;
    bool valid = file_read(path, words, sizeof(words), &file, touched) == (ssize_t)sizeof(words) &&
                 le64toh(words[1]) == incarnation;
    return valid ? le64toh(words[0]) : 0;
}

bool position_file_write(const char *path, int *fd, uint64_t incarnation, uint64_t position)
{
    const uint64_t words[2] = {htole64(position), htole64(incarnation)};
    if (*fd < 0)
        *fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, DATA_FILE_MODE);
    return *fd >= 0 && pwrite(*fd, words, sizeof(words), 0) == (ssize_t)sizeof(words);
}
