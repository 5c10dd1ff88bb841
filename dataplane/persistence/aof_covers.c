#include "aof_covers.h"
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include "file_mode.h"
#include "file_write.h"
#include "rdb_crc.h"

constexpr size_t LINE_SIZE = sizeof("0123456789abcdef 0123456789abcdef\n");

/* The header contains the time of the save, and the trailer the checksum. */
uint64_t aof_rdb_fingerprint(int dir_fd, const char *path)
{
    enum { PART_BYTES = 4096 };
    uint8_t ends[2][PART_BYTES] = {0};
    struct stat stat;
    int fd = openat(dir_fd, path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return AOF_FINGERPRINT_UNKNOWN;
    bool good = fstat(fd, &stat) == 0 && pread(fd, ends[0], PART_BYTES, 0) >= 0 &&
                (stat.st_size <= PART_BYTES ||
                 pread(fd, ends[1], PART_BYTES, stat.st_size - PART_BYTES) >= 0);
    close(fd);
    if (!good)
        return AOF_FINGERPRINT_UNKNOWN;
    /* In reverse, because the CRC of a short file that ends in its own CRC is a constant. */
    uint64_t crc = (uint64_t)stat.st_size;
    for (size_t at = sizeof(ends); at > 0; at--)
        crc = rdb_crc(crc, (const uint8_t *)ends + at - 1, 1);
    return crc > AOF_FINGERPRINT_UNKNOWN ? crc : AOF_FINGERPRINT_UNKNOWN + 1;
}

uint64_t aof_rdb_place(const char *dir, const char *name)
{
    return rdb_crc(rdb_crc(0, dir, strlen(dir) + 1), name, strlen(name));
}

static struct slice line_print(struct aof_covers covers, char line[LINE_SIZE])
{
    snprintf(line, LINE_SIZE, "%016" PRIx64 " %016" PRIx64 "\n", covers.fingerprints[0],
             covers.fingerprints[1]);
    return slice_str(line);
}

bool aof_covers_read(int dir_fd, const char *path, struct aof_covers *covers)
{
    char line[LINE_SIZE] = "", expected[LINE_SIZE], *end;
    int fd = openat(dir_fd, path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return false;
    (void)!read(fd, line, sizeof(line) - 1);
    close(fd);
    struct aof_covers found = {{strtoull(line, &end, 16)}};
    found.fingerprints[1] = strtoull(end, nullptr, 16);
    if (!slice_equal(line_print(found, expected), slice_str(line)))
        return false;
    *covers = found;
    return true;
}

/* The line is overwritten in place, which also works on a full disk. */
void aof_covers_write(int dir_fd, const char *path, struct aof_covers covers)
{
    char line[LINE_SIZE];
    int fd = openat(dir_fd, path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC,
                    DATA_FILE_MODE);
    if (fd < 0)
        return;
    if (file_write_all(fd, line_print(covers, line)))
        (void)fdatasync(fd);
    close(fd);
}
