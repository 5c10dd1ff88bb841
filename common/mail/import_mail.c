#include "import_mail.h"
#include <stdio.h>
#include "reserve.h"

void import_order_post(const struct import_link *link, enum import_order_kind kind,
                       const char *text)
{
    struct import_order *order = must_calloc(1, sizeof(*order));
    order->mail.run = link->run;
    order->kind = kind;
    order->id = link->id;
    snprintf(order->text, sizeof(order->text), "%s", text ? text : "");
    mail_post(link->lcore, &order->mail);
}
