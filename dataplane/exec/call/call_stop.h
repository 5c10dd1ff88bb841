/* Decides whether a time-sliced command may stop before its end. Owner: the client's lcore. */
#pragma once

struct call;

/* Returns true if the call is a pure read whose client is closing, and stays true from then on.
 * call_pace() then returns false, so the reply may be incomplete and must not be sent. */
bool call_may_stop(const struct call *c);
