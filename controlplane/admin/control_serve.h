/* What the control thread does for clients' requests (admin_mail.h).
 *
 * CONFIG REWRITE waits for the disk, so a helper thread does it, one at a time; the others stand in
 * line, one per parked client at most. CONFIG SET is answered when no lcore goes by the
 * configuration before it any more. */
#pragma once
#include <stdbool.h>
#include "admin_mail.h"
#include "capture_serve.h"
#include "control_end.h"

struct config;
struct control;
struct cluster_shell;
struct links;
struct qsbr_grace;
struct repl_shell;
struct rewrite;

struct control_server {
    struct admin_server admin; /* first */
    struct control *control;
    struct links *links;
    struct cluster_shell *cluster;  /* NULL: cluster-enabled no */
    struct repl_shell *replication; /* NULL: in tests without it */
    struct capture_desk capture;
    struct control_end end;
    /* ADMIN_LOAD_FILE, with end.arg. */
    enum admin_outcome (*load_file)(void *arg, struct admin_request *request);
    void (*configured)(void *arg); /* control_options; with end.arg */
    void (*settled)(void *arg);    /* the same */
    /* As in control_options, with end.arg. */
    bool (*will_save)(void *arg, const struct config *config);
    unsigned peer_lcore_next;        /* the next DEBUG PEER's */
    char *config_path;               /* "": no file */
    bool ending;                     /* requests are dropped: there is nobody to answer */
    struct rewrite *rewriting;       /* the helper's */
    struct admin_request *line_head; /* rewrites that wait */
    struct admin_request *line_tail;
    /* CONFIG SETs that are not in effect everywhere: those that the grace period is for, and those
     * that came during it, for the next one. */
    struct admin_request *settling, *to_settle, **to_settle_end;
    struct qsbr_grace *settles; /* NULL: none */
    uint64_t settling_since_us;
};

void control_server_init(struct control_server *server, struct control *control,
                         const char *config_path);
/* Each round of the control thread, after its mail; true: the next one is to come soon. */
bool control_server_round(struct control_server *server, uint64_t now_us);
/* Waits for the helper. */
void control_server_fini(struct control_server *server);
