/* Sends a struct text (common/text/text.h) as a reply. */
#pragma once
#include "reply.h"
#include "text.h"

/* Replies with t as a verbatim string and frees t's contents. */
void text_reply(struct text *t, struct reply *r);
