/* The node's ACL LOG: denied commands and failed logins, newest first, at most acllog-max-len
 * entries. A denial that matches a recent entry of the last minute increments that entry's count.
 * Entries record the denied key or channel, but no other arguments and no passwords.
 *
 * Any lcore may call these functions. Entries are immutable and reference-counted; a spinlock
 * protects the list. */
#pragma once
#include <stdint.h>
#include "permit.h"

struct acl_log;
struct acl_log *acl_log_new(void);
void acl_log_free(struct acl_log *log);

enum acl_context { ACL_IN_NOTHING, ACL_IN_MULTI, ACL_IN_SCRIPT };

/* Logs a denied call. at is the index of the denied key, channel or database in argv. */
void acl_log_refused(const struct call *c, enum permit why, uint32_t at, enum acl_context context);
/* Logs a failed login as user. */
void acl_log_wrong_password(const struct call *c, struct slice user);
/* Logs that a name in the client's certificate is not that of an enabled user. */
void acl_log_unknown_certificate(const struct session *s, struct slice name);

/* Replies to ACL LOG with the newest entries, up to `most` of them. */
void acl_log_reply(struct call *c, uint64_t most);
void acl_log_reset(struct worker *w);
