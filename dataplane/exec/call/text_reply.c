#include "text_reply.h"
#include <stdlib.h>

void text_reply(struct text *t, struct reply *r)
{
    reply_verbatim(r, slice_from(t->data ? t->data : "", t->len));
    free(t->data);
    *t = (struct text){0};
}
