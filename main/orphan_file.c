#include "orphan_file.h"
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The records follow the header in their in-memory layout: the file never leaves this machine. */
struct header {
    char magic[8];
    uint32_t record_bytes;
};

static const struct header ours = {.magic = "SWLEFT1", .record_bytes = sizeof(struct tcp_orphan)};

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
    FILE *file = fopen(path, "re");
    *count = 0;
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
    if (!next(arg, &left))
        return;
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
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
