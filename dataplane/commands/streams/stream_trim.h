/* Trimming for XADD and XTRIM, including what DELREF and ACKED do about consumer groups. */
#pragma once
#include "stream_args.h"

/* Returns the cost for call_is_long(), if so many entries are added before the trim. */
uint64_t stream_trim_call_cost(const struct xstream *s, const struct stream_trim_args *t,
                               uint64_t added);
/* Trims the stream and returns the number of entries deleted. Propagates the effect as the
 * Redis 7.0 commands XACK, XTRIM and XDEL. Sets *changed if the stream may have changed. */
uint64_t stream_trim_propagated(struct call *c, const struct aggregate *a,
                                const struct stream_trim_args *t, bool *changed);
