/* Pauses writes on behalf of the control thread (common/mail/barrier_mail.h). It holds a write
 * barrier and also pauses clients with write commands, as CLIENT PAUSE does, so that their commands
 * pass admission again afterwards: the node may be a replica by then. The role change happens
 * inside this barrier (role.h), because a second barrier would deadlock with writers that wait for
 * the first to end. */
#pragma once
#include "barrier_mail.h"
#include "worker.h"

/* Pauses writing clients immediately and starts the barrier asynchronously on w, which must be the
 * lcore that is passed to role_order(). The caller sets s->control and the handlers of s->held and
 * s->released. Any thread. */
void barrier_hold(struct worker *w, struct barrier_mail *s);
/* Pauses or resumes writing clients, without a barrier. */
void barrier_hold_clients(struct node *node, bool hold);
