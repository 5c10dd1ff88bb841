/* Which clients CLIENT LIST and CLIENT KILL mean: those that every given word fits. */
#pragma once
#include "command.h"

/* Each word is parsed at once, and an id compared with every client. */
#define CLIENT_FILTER_ARGS_MAX 1024

enum client_filter_by {
    FILTER_TYPE,
    FILTER_ID,
    FILTER_USER,
    FILTER_ADDR,
    FILTER_LADDR,
    FILTER_NAME,
    FILTER_LIB_NAME,
    FILTER_LIB_VER,
    FILTER_IP,
    FILTER_FLAGS,
    FILTER_DB,
    FILTER_IDLE,   /* for so many seconds at least */
    FILTER_MAXAGE, /* the same since it connected */
    FILTERS
};

struct client_term {
    bool given;
    int64_t number;
    char *text; /* allocated */
    size_t text_len;
    uint64_t *ids; /* allocated */
    uint32_t id_count;
};

struct client_filter {
    struct client_term terms[FILTERS][2]; /* [1]: NOT-…, it must not fit */
    uint64_t skip;                        /* id that is left out; 0: none */
};

/* The words from argv[first] on. False: an error was replied. The filter is to be freed in any
 * case.
 */
bool client_filter_parse(struct call *c, uint32_t first, struct client_filter *f);
/* CLIENT KILL address. The same. */
bool client_filter_address(struct call *c, struct client_filter *f, struct slice address);
bool client_filter_matches(const struct client_filter *f, const struct session *s);
void client_filter_free(struct client_filter *f);
