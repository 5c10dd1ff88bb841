#include "doctor_files.h"
#include <dirent.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static bool path_make(const struct doctor_files *files, char *path, const char *format,
                      va_list args)
{
    int root = snprintf(path, DOCTOR_PATH_SIZE, "%s", files->root);
    if (root < 0 || root >= DOCTOR_PATH_SIZE)
        return false;
    int rest = vsnprintf(path + root, (size_t)(DOCTOR_PATH_SIZE - root), format, args);
    return rest >= 0 && root + rest < DOCTOR_PATH_SIZE;
}

/* sysfs and procfs files have no meaningful size, and may need several reads. */
static bool file_read(const char *path, char *text, size_t size)
{
    size_t len = 0;
    ssize_t got = 0;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    while (fd >= 0 && len < size - 1 && (got = read(fd, text + len, size - 1 - len)) > 0)
        len += (size_t)got;
    if (fd >= 0)
        close(fd);
    text[len] = '\0';
    return fd >= 0 && got >= 0;
}

bool doctor_read(const struct doctor_files *files, char *text, size_t size, const char *format, ...)
{
    char path[DOCTOR_PATH_SIZE];
    va_list args;
    va_start(args, format);
    bool made = path_make(files, path, format, args);
    va_end(args);
    text[0] = '\0';
    return made && file_read(path, text, size);
}

long doctor_read_number(const struct doctor_files *files, long otherwise, const char *format, ...)
{
    char path[DOCTOR_PATH_SIZE], text[64], *end;
    va_list args;
    va_start(args, format);
    bool made = path_make(files, path, format, args);
    va_end(args);
    if (!made || !file_read(path, text, sizeof(text)))
        return otherwise;
    long value = strtol(text, &end, 0);
    return end == text ? otherwise : value;
}

bool doctor_exists(const struct doctor_files *files, const char *format, ...)
{
    char path[DOCTOR_PATH_SIZE];
    va_list args;
    va_start(args, format);
    bool made = path_make(files, path, format, args);
    va_end(args);
    return made && access(path, F_OK) == 0;
}

void doctor_read_link(const struct doctor_files *files, char *name, size_t size, const char *format,
                      ...)
{
    char path[DOCTOR_PATH_SIZE], target[DOCTOR_PATH_SIZE];
    va_list args;
    va_start(args, format);
    bool made = path_make(files, path, format, args);
    va_end(args);
    ssize_t len = made ? readlink(path, target, sizeof(target) - 1) : -1;
    target[len > 0 ? len : 0] = '\0';
    const char *slash = strrchr(target, '/');
    snprintf(name, size, "%s", slash == NULL ? target : slash + 1);
}

static int compare(const void *a, const void *b)
{
    return strcmp(a, b);
}

void doctor_list(const struct doctor_files *files, struct doctor_names *names, const char *format,
                 ...)
{
    char path[DOCTOR_PATH_SIZE];
    va_list args;
    va_start(args, format);
    bool made = path_make(files, path, format, args);
    va_end(args);
    names->count = 0;
    DIR *dir = made ? opendir(path) : NULL;
    if (dir == NULL)
        return;
    for (struct dirent *e; (e = readdir(dir)) != NULL && names->count < DOCTOR_NAMES_MAX;)
        if (e->d_name[0] != '.' && strlen(e->d_name) < DOCTOR_NAME_SIZE)
            strcpy(names->name[names->count++], e->d_name);
    closedir(dir);
    qsort(names->name, (size_t)names->count, DOCTOR_NAME_SIZE, compare);
}
