/* Filters of CLIENT LIST and CLIENT KILL. A client is selected if it matches all given filters. */
#pragma once
#include "command.h"

/* Bounds the work: arguments are parsed without yielding. */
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
    FILTER_CAPA,
    FILTER_DB,
    FILTER_IDLE,   /* idle for at least this many seconds */
    FILTER_MAXAGE, /* connected for at least this many seconds */
    FILTERS
};

struct client_term {
    int64_t number;
    char *text; /* owned by the term */
    size_t text_len;
    uint64_t *ids; /* owned by the term; ascending and distinct */
    uint32_t id_count;
};

struct client_filter {
    struct client_term terms[FILTERS][2]; /* [1] is the NOT- form, which must not match */
    uint32_t given;                       /* bit 2 * filter + form for each term in use */
    uint64_t skip;                        /* ID of a client to exclude, or 0 */
};

/* Parses the filters from argv[first] on. Returns false after an error reply. The caller must free
 * the filter in either case. */
bool client_filter_parse(struct call *c, uint32_t first, struct client_filter *f);
/* Builds the filter of CLIENT KILL <address>. Errors and ownership are as above. */
bool client_filter_address(struct call *c, struct client_filter *f, struct slice address);
bool client_filter_matches(const struct client_filter *f, const struct session *s);
void client_filter_free(struct client_filter *f);
