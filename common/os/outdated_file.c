#include "outdated_file.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "check.h"
#include "dir_sync.h"
#include "file_mode.h"
#include "file_write.h"
#include "log.h"

#define TEXT_SIZE (PATH_MAX + 32)
#define BESIDE ".renamed-to"
#define INSIDE "/.renamed-to"
#define ORIGIN "/.renamed-from"

static const char *const suffixes[] = {BESIDE, INSIDE, ORIGIN};

static const char *marker_name(const char *name, const char *suffix, char marker[TEXT_SIZE])
{
    snprintf(marker, TEXT_SIZE, "%.*s%s", PATH_MAX, name, suffix);
    return marker;
}

/* Stores the marker's first line, and returns the rest. Returns NULL if there is no marker. */
static const char *marker_read(const char *marker, char text[TEXT_SIZE])
{
    if (access(marker, F_OK) != 0)
        return NULL;
    memset(text, 0, TEXT_SIZE);
    int fd = open(marker, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0) {
        (void)!read(fd, text, TEXT_SIZE - 2);
        close(fd);
    }
    size_t len = strcspn(text, "\r\n");
    text[len] = '\0';
    return text + len + 1;
}

/* The name is synced first: on a full disk, an empty marker still prevents the start. */
[[nodiscard]] static bool marker_write(const char *marker, const char *named, const char *current)
{
    char text[TEXT_SIZE];
    struct stat directory = {0};
    (void)stat(current, &directory);
    snprintf(text, sizeof(text), "%s\n%llu\n", named, (unsigned long long)directory.st_ino);
    int fd = open(marker, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, DATA_FILE_MODE);
    if (fd < 0)
        return false;
    bool written = dir_sync_of(marker) && file_write_all(fd, slice_str(text)) && fsync(fd) == 0;
    close(fd);
    return written;
}

void outdated_path_record(struct outdated_path *seen, const char *home, const char *current)
{
    char marker[TEXT_SIZE];
    bool changed = strcmp(current, seen->current) != 0, renamed = strcmp(current, home) != 0;
    if (home[0] == '\0' || !(changed || seen->unmarked))
        return;
    strcpy(seen->current, current);
    if (changed && renamed)
        log_warning("The directory %s was renamed to %s, and the node continues there. Before the "
                    "next start, rename it back or configure the new name",
                    home, current);
    seen->unmarked = renamed && !marker_write(marker_name(home, BESIDE, marker), current, current);
    if (changed && seen->unmarked) {
        log_warning("Cannot write %s: %s. A start at the old path may not notice that the data is "
                    "elsewhere",
                    marker, strerror(errno));
        /* The warning above covers a failure. */
        (void)marker_write(marker_name(current, ORIGIN, marker), home, current);
    }
    if (seen->unmarked)
        seen->unmarked = !marker_write(marker_name(home, INSIDE, marker), current, current);
    for (size_t i = 0; i < count_of(suffixes) && !renamed; i++)
        if (access(marker_name(home, suffixes[i], marker), F_OK) == 0 && unlink(marker) == 0)
            (void)dir_sync_of(marker); /* marker_counts() disregards one that reappears */
}

/* Returns true if the marker exists, and the directory that it describes is not at that path. */
static bool marker_counts(const char *path, const char *marker, char named[TEXT_SIZE])
{
    struct stat found;
    const char *inode = marker_read(marker, named);
    return inode && (stat(path, &found) != 0 || found.st_ino != strtoull(inode, NULL, 10));
}

/* Tries each part of home with a suffix. Any other neighbour might be a mount that hangs. */
static bool origin_find(const char *home, char marker[TEXT_SIZE], char current[TEXT_SIZE])
{
    char former[TEXT_SIZE];
    bool found = false;
    for (const char *part = home, *rest; !found && *part == '/'; part = rest) {
        int above = (int)(++part - home);
        rest = strchrnul(part, '/');
        snprintf(marker, TEXT_SIZE, "%.*s", above, home);
        DIR *parent = opendir(marker);
        for (const struct dirent *entry; !found && parent && (entry = readdir(parent));) {
            snprintf(current, TEXT_SIZE, "%.*s%s%s", above, home, entry->d_name, rest);
            found = strncmp(entry->d_name, part, (size_t)(rest - part)) == 0 &&
                    marker_counts(home, marker_name(current, ORIGIN, marker), former) &&
                    strcmp(former, home) == 0 &&
                    !marker_counts(current, marker, former); /* a copy has the marker too */
        }
        if (parent)
            closedir(parent);
    }
    return found;
}

bool outdated_path_check(const char *home, char error[OUTDATED_FILE_ERROR_SIZE])
{
    char marker[TEXT_SIZE], current[TEXT_SIZE];
    if (!marker_counts(home, marker_name(home, BESIDE, marker), current) &&
        !marker_counts(home, marker_name(home, INSIDE, marker), current) &&
        !origin_find(home, marker, current))
        return true;
    snprintf(error, OUTDATED_FILE_ERROR_SIZE,
             "the directory was renamed while the node was running, and the current data is in "
             "'%.120s'. Configure that name, or free the old path and rename it back. If you have "
             "copied that data back, or this node must start without it, delete %.160s",
             current, marker);
    return false;
}
