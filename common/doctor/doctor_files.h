/* What a machine tells of itself in files: /sys, /proc, /lib/firmware. All paths are looked up
 * below a folder, so that tests can have machines of their own. Reads only; any thread. */
#pragma once
#include <stdbool.h>
#include <stddef.h>

/* What the kernel says of one of its interfaces to ethtool. 0: not known. */
struct doctor_link {
    unsigned rx_ring, rx_ring_max; /* frames */
    unsigned speed_max_mb;         /* megabits per second, of the best mode that it has */
    unsigned rx_queues;            /* in which frames come; 0: it does not say */
};

struct doctor_files {
    const char *root;                                                   /* "": this machine */
    void (*query_link)(const char *interface, struct doctor_link *out); /* NULL: nobody to ask */
};

#define DOCTOR_PATH_SIZE 512
#define DOCTOR_NAMES_MAX 256
#define DOCTOR_NAME_SIZE 64

struct doctor_names {
    int count;
    char name[DOCTOR_NAMES_MAX][DOCTOR_NAME_SIZE];
};

/* The paths are formats. */
#define DOCTOR_PATH(place, first) __attribute__((format(printf, place, first)))

/* As much of the file as there is room for, NUL-terminated. False: it cannot be read, text is "".
 */
bool doctor_read(const struct doctor_files *files, char *text, size_t size, const char *path, ...)
    DOCTOR_PATH(4, 5);
/* The number that the file begins with, or otherwise. */
long doctor_read_number(const struct doctor_files *files, long otherwise, const char *path, ...)
    DOCTOR_PATH(3, 4);
bool doctor_exists(const struct doctor_files *files, const char *path, ...) DOCTOR_PATH(2, 3);
/* The last part of what the link points to; "": there is none. */
void doctor_read_link(const struct doctor_files *files, char *name, size_t size, const char *path,
                      ...) DOCTOR_PATH(4, 5);
/* What is in the folder, in the order of the alphabet; longer names and those past the limit are
 * left out. */
void doctor_list(const struct doctor_files *files, struct doctor_names *names, const char *path,
                 ...) DOCTOR_PATH(3, 4);
/* doctor_files.query_link for this machine. */
void doctor_query_link(const char *interface, struct doctor_link *out);
