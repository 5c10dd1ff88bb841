/* What users were refused, for ACL LOG: the node's, the newest first, acllog-max-len at most. One
 * that is like an entry of the last minute counts there. It has no arguments but the key or channel
 * that was refused, and no passwords.
 *
 * Any lcore; entries never change, the list is under a lock for some steps. */
#pragma once
#include <stdint.h>
#include "permit.h"

struct acl_log;
struct acl_log *acl_log_new(void);
void acl_log_free(struct acl_log *log);

enum acl_context { ACL_IN_NOTHING, ACL_IN_MULTI, ACL_IN_SCRIPT };

/* The call was refused, because of its argument at. */
void acl_log_refused(const struct call *c, enum permit why, uint32_t at, enum acl_context context);
/* Its client has said a wrong name or password. */
void acl_log_wrong_password(const struct call *c, struct slice user);

/* ACL LOG: the newest ones, at most so many. */
void acl_log_reply(struct call *c, uint64_t most);
void acl_log_reset(struct worker *w);
