/* Shared by CLIENT SETNAME, CLIENT SETINFO and HELLO ... SETNAME. */
#pragma once
#include "client_names.h"
#include "command.h"

/* Validates word and stores it as an attribute of the client. Returns false after an error reply if
 * word contains spaces or other characters that would break CLIENT LIST, or when out of memory.
 * what names the attribute in the error text. */
bool client_attr_accept(struct call *c, enum client_attr which, struct slice what,
                        struct slice word);
/* Only validates word, with the same error. */
bool client_attr_check(struct call *c, struct slice what, struct slice word);
#define CLIENT_NAMES slice_str("Client names")
