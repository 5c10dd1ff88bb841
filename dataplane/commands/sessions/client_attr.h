/* CLIENT SETNAME, SETINFO and HELLO … SETNAME. */
#pragma once
#include "client_names.h"
#include "command.h"

/* The client says word of itself. False: it has blanks or other characters that would break CLIENT
 * LIST, or there is no memory for it; the error, which begins with what, is replied. */
bool client_attr_accept(struct call *c, enum client_attr which, struct slice what,
                        struct slice word);
#define CLIENT_NAMES slice_str("Client names")
