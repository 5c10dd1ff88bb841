/* Reads host information from /sys, /proc and /lib/firmware. All paths are resolved under a root
 * directory, so that tests can supply a fake host. Read-only; any thread. */
#pragma once
#include <stddef.h>

/* The ethtool data of a kernel interface. A value of 0 means unknown. */
struct doctor_link {
    unsigned rx_ring, rx_ring_max; /* descriptors */
    unsigned speed_max_mb;         /* fastest supported link mode, in Mb/s */
    unsigned rx_queues;            /* combined and RX-only channels */
};

struct doctor_files {
    const char *root;                                                   /* "": the real host */
    void (*query_link)(const char *interface, struct doctor_link *out); /* NULL: no ethtool data */
};

#define DOCTOR_PATH_SIZE 512
#define DOCTOR_NAMES_MAX 256
#define DOCTOR_NAME_SIZE 64

struct doctor_names {
    int count;
    char name[DOCTOR_NAMES_MAX][DOCTOR_NAME_SIZE];
};

/* The path arguments are printf formats. */
#define DOCTOR_PATH(place, first) __attribute__((format(printf, place, first)))

/* Reads as much of the file as fits, NUL-terminated. Returns false if it cannot be read. */
bool doctor_read(const struct doctor_files *files, char *text, size_t size, const char *path, ...)
    DOCTOR_PATH(4, 5);
/* Returns the number at the start of the file, or otherwise if there is none. */
long doctor_read_number(const struct doctor_files *files, long otherwise, const char *path, ...)
    DOCTOR_PATH(3, 4);
bool doctor_exists(const struct doctor_files *files, const char *path, ...) DOCTOR_PATH(2, 3);
/* Stores the last component of a symlink's target in name, or "" on failure. */
void doctor_read_link(const struct doctor_files *files, char *name, size_t size, const char *path,
                      ...) DOCTOR_PATH(4, 5);
/* Lists a directory in sorted order. Omits hidden names, names that are too long, and entries
 * beyond DOCTOR_NAMES_MAX. */
void doctor_list(const struct doctor_files *files, struct doctor_names *names, const char *path,
                 ...) DOCTOR_PATH(3, 4);
/* The doctor_files.query_link implementation for the real host. */
void doctor_query_link(const char *interface, struct doctor_link *out);
