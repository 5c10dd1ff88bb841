/* Commands that change users: ACL SETUSER, DELUSER, LOAD and SAVE, and CONFIG SET requirepass. Runs
 * on the control thread, except users_load() and users_save(), which run on a helper thread that is
 * not an RCU reader. */
#pragma once
#include "admin_mail.h"
#include "config.h"
#include "users_file.h"

/* Serves ADMIN_USER_SET and ADMIN_USERS_DELETE. */
enum admin_outcome users_serve(struct admin_request *request);
/* Called after ADMIN_CONFIG_SET: if the request has set requirepass, makes it the default user's
 * password. */
void users_follow_config(const struct admin_request *request);

/* Serve ADMIN_USERS_SAVE and ADMIN_USERS_LOAD on the helper thread; config is that thread's own
 * copy. On failure, request->error is set and the file, or the active users, remain unchanged. */
void users_save(struct admin_request *request, const struct config *config, const char *text);
void users_load(struct admin_request *request, const struct config *config,
                struct users_file *users);

/* Reads aclfile into *users; also used at startup. Returns false, with the reason in err, on
 * failure. */
bool users_load_file(const struct config *config, struct users_file *users,
                     char err[USERS_ERROR_SIZE]);
/* Called after the users of aclfile have been applied. Logs a warning if remote clients can use the
 * default user without a password, as when the file is empty. */
void users_warn_open(const struct config *config);
