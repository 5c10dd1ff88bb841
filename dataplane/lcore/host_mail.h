/* Notifies an lcore that the kernel's configuration of its shared interface has changed. */
#pragma once

struct lcore;

/* At most one such mail is pending for each lcore. Any one thread. */
void host_mail_post(struct lcore *l);
