#include "incarnation_file.h"
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "dir_sync.h"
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

/* A copy either preserves the modification time, which then differs from the change time, or is
 * much younger than its text says. */
static bool is_original(const struct stat *file, uint64_t created_s)
{
    return file->st_ctim.tv_sec == file->st_mtim.tv_sec &&
           file->st_ctim.tv_nsec == file->st_mtim.tv_nsec &&
           (uint64_t)file->st_ctim.tv_sec - created_s <= WRITE_DELAY_MAX_S;
}

uint64_t incarnation_file_read(const char *path, const char *subject)
{
    char text[TEXT_SIZE];
    struct stat file;
    uint64_t created_s;
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return 0;
    ssize_t len = fstat(fd, &file) == 0 ? read(fd, text, sizeof(text)) : -1;
    close(fd);
    if (len <= 0)
        return 0;
    uint64_t incarnation =
        incarnation_text_parse(slice_from(text, (size_t)len), subject, &created_s);
    return incarnation != 0 && is_original(&file, created_s) ? incarnation : 0;
}

/* Writes in place, because a rename would advance the change time. A torn text is invalid. */
bool incarnation_file_write(const char *path, uint64_t incarnation, const char *subject)
{
    struct stat file;
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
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
