/* Keeps writes standing still for the control thread (common/mail/barrier_mail.h): a write barrier,
 * and clients whose commands write are held back as by CLIENT PAUSE, so that these are looked at
 * again when it ends: the node may be a replica by then. That change is made within it (role.h): a
 * barrier of its own would wait behind writers that wait for its end. */
#pragma once
#include "barrier_mail.h"
#include "worker.h"

/* Any thread; clients at once, the rest on w, soon. w is the lcore that role_order() is told.
 * control and the runs of held and released are the caller's to set. */
void barrier_hold(struct worker *w, struct barrier_mail *s);
/* The clients alone. */
void barrier_hold_clients(struct node *node, bool hold);
