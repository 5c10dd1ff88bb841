/* Parses and prints users as text, one per line: "user NAME rules …". This is the format of aclfile
 * and, with quoting where needed, of the configuration file. Pure, except for
 * users_file_apply(). */
#pragma once
#include "users.h"
#include "users_change.h"

struct users_file_row {
    struct slice name; /* allocated */
    struct rules *rules;
    unsigned line;
};
struct users_file { /* sorted by name */
    struct users_file_row *rows;
    uint32_t count;
};

/* Parses all lines, skipping blank ones and those that start with "#". Returns false on error; file
 * is then empty, and err lists as many invalid lines as fit, with passwords redacted. place names
 * the source of the text in err. errno is then ENOMEM if memory is short, and otherwise EINVAL. */
bool users_file_read(struct slice text, const char *place, bool open_channels,
                     struct users_file *file, char err[USERS_ERROR_SIZE]);
/* Like users_file_read(), for the user directives stored in struct config's users. */
bool users_file_read_words(const char *words, bool open_channels, struct users_file *file,
                           char err[USERS_ERROR_SIZE]);
void users_file_free(struct users_file *file);

/* Replaces all users with those in file, and takes ownership of its rows. If file has no "default",
 * that user is reset to its initial rules with default_password (empty: nopass). Clients of users
 * that still exist stay authenticated. Only the writer (users.h) may call this. */
void users_file_apply(struct users_file *file, struct slice default_password);

/* The caller frees the result of these two, which is NULL if memory is short. */
/* Returns one line per user, sorted by name. */
char *users_print(const struct users *users);
/* Returns the users in the format of struct config's users. The default user is omitted if it has
 * just the rules that default_password (requirepass) implies. Equal users give equal text. */
char *users_print_words(const struct users *users, struct slice default_password);
