/* The checks of admit_list.h that limit writes: memory, persistence, the number of replicas, and
 * backpressure.
 *
 * Owner: the lcore of the call. */
#pragma once
#include "admit_decision.h"
#include "command.h"

/* maxmemory, retired memory, persistence that fails or lags, and the pause of a slot migration. It
 * evicts keys if the command needs memory. */
[[nodiscard]] enum admit_decision admit_check_memory(struct call *c, struct admit_refusal *r);
[[nodiscard]] enum admit_decision admit_check_good_replicas(struct call *c,
                                                            struct admit_refusal *r);
[[nodiscard]] enum admit_decision admit_check_log(struct call *c);
[[nodiscard]] enum admit_decision admit_check_publish(struct call *c);
/* Counts a write that waits because of backpressure, and returns ADMIT_HOLD. */
enum admit_decision admit_hold_write(void);

/* Returns true if the command, or its script or transaction, can add data. */
bool admit_may_grow(const struct call *c);
/* Also true for SPUBLISH, which lacks CMD_MAY_REPLICATE because read-only scripts may call it. */
bool admit_may_publish(const struct call *c);
/* Returns the size of the command's arguments, or of its transaction. */
size_t admit_request_bytes(const struct call *c);

/* Returns true if min-replicas-to-write is satisfied, or the node is a replica. */
bool admit_has_replicas(const struct worker *w);
/* Returns true if memory use exceeds maxmemory and eviction cannot help, or if the kernel refuses
 * to provide more memory. While keys can be evicted, admission has already made a script wait for
 * its share of the eviction. */
bool admit_is_oom(const struct call *c);
/* Admission for a command called by a script that has not written yet (after its first write, a
 * script must not be stopped). Returns the error, or NULL if the command may run. */
const char *admit_within(const struct call *c, bool allows_oom);
