/* The user directives of a configuration (config->users): adding one, comparing two sets of them,
 * and writing them as lines. Users are compiled one at a time, so that CONFIG REWRITE needs little
 * more memory than their text. Any thread. */
#pragma once
#include "config.h"
#include "text.h"

/* Appends one directive, given without the word "user". Its rules are not checked. *known_len is a
 * length that config->users has at least, such as 0; keep it for the next call. Returns false, with
 * the reason in err, for an invalid word or with errno set to ENOMEM. */
[[nodiscard]] bool config_users_add(struct config *config, size_t *known_len,
                                    const struct slice *words, int word_count,
                                    char err[CONFIG_ERROR_SIZE]);

/* Identifies the users of a configuration, regardless of their order and of how their rules are
 * written. */
struct user_digests {
    struct user_digest *sorted;
    size_t count;
    bool loads; /* no user is defined twice, and there are not too many */
};

/* Returns false if memory is short. In either case, the caller frees digests->sorted. */
[[nodiscard]] bool user_digests_make(const struct config *config, struct user_digests *digests);
bool user_digests_equal(const struct user_digests *a, const struct user_digests *b);

/* Appends a line for each user of config that `present` lacks or defines differently. own must be
 * config's digests. Returns 0, E2BIG if a line or EFBIG if the text exceeds the limit of a
 * configuration file, or ENOMEM. */
[[nodiscard]] int config_users_write(const struct config *config, const struct user_digests *own,
                                     const struct user_digests *present, struct text *text);
