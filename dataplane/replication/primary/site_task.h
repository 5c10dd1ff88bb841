/* Carries out the control thread's orders for the site's role (common/mail/site_mail.h). */
#pragma once
#include "site_mail.h"
#include "worker.h"

/* Any thread. w must be the lcore that is passed to role_order(). */
void site_task_start(struct worker *w, struct site_task *task);
