#include "orphan_file.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "file_mode.h"

/* The records follow the header in their in-memory layout: the file never leaves this machine. */
struct header {
    char magic[8];
    uint32_t record_bytes;
};

#define MAGIC_PREFIX "SWLEFT" /* of every version */

static const struct header ours = {.magic = MAGIC_PREFIX "1",
                                   .record_bytes = sizeof(struct tcp_orphan)};

/* Returns true if path names a file that is unreadable, or that no node can have written. A full
 * disk can truncate the header, and a power cut can replace it with zeros. */
static bool is_foreign(const char *path)
{
    static const char zeros[sizeof(MAGIC_PREFIX) - 1];
    char start[sizeof(zeros)];
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return errno != ENOENT;
    ssize_t len = read(fd, start, sizeof(start));
    close(fd);
    return len < 0 || (memcmp(start, MAGIC_PREFIX, (size_t)len) != 0 &&
                       memcmp(start, zeros, (size_t)len) != 0);
}

static struct tcp_orphan *records_read(FILE *file, uint32_t max, uint32_t *count)
{
    struct header header;
    struct stat st;
    if (fstat(fileno(file), &st) != 0 || fread(&header, sizeof(header), 1, file) != 1 ||
        memcmp(&header, &ours, sizeof(header)) != 0)
        return NULL;
    uint64_t held = ((uint64_t)st.st_size - sizeof(header)) / sizeof(struct tcp_orphan);
    size_t wanted = held < max ? (size_t)held : max;
    struct tcp_orphan *left = wanted == 0 ? NULL : calloc(wanted, sizeof(*left));
    if (left != NULL)
        *count = (uint32_t)fread(left, sizeof(*left), wanted, file);
    return left;
}

struct tcp_orphan *orphan_file_take(const char *path, uint32_t max, uint32_t *count)
{
    *count = 0;
    if (is_foreign(path))
        return NULL;
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return NULL;
    struct tcp_orphan *left = records_read(file, max, count);
    fclose(file);
    unlink(path);
    return left;
}

void orphan_file_write(const char *path, bool (*next)(void *arg, struct tcp_orphan *left),
                       void *arg)
{
    struct tcp_orphan left;
    if (is_foreign(path) || !next(arg, &left))
        return;
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, DATA_FILE_MODE);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "w");
    if (file == NULL)
        return;
    bool written = fwrite(&ours, sizeof(ours), 1, file) == 1;
    do {
        written = written && fwrite(&left, sizeof(left), 1, file) == 1;
    } while (written && next(arg, &left));
    /* Write errors are ignored: a partial file is still useful. */
    fclose(file);
}
