/* The stamps (site_slots.h) at the end of an AOF. A standby's position does not advance over them,
 * so it can resume after a graceful restart only if the backlog has them again.
 *
 * Owner: the calling thread, which blocks on the read. Bound: six times SITE_HEARTBEATS_MAX_BYTES.
 */
#pragma once
#include "aof.h"
#include "text.h"

/* Returns the stamps of the resume point's history with which the last file ends, and the PINGs and
 * GETACKs among them. They are missing after an error. The caller frees the text's data. */
struct text aof_stamps_read(const struct aof *a, const struct aof_resume *point);
/* Returns how many bytes of commands that change no data end the last file, up to that bound. */
uint64_t aof_idle_bytes(const struct aof *a);
