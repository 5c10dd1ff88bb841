<?php
// The page for php_sessions.py, which counts a visitor's requests. ?do=forget destroys the session. ?do=die kills the
// process, which leaves the session lock set.
$what = $_GET["do"] ?? "";
if ($what == "die") {
    ini_set("redis.session.lock_expire", "1"); // seconds
}
session_start();
$count = $_SESSION["count"] ?? 0;
usleep(1000); // widens the race between concurrent requests
$_SESSION["count"] = $count + 1;
if ($what == "forget") {
    session_destroy();
} elseif ($what == "die") {
    posix_kill(getmypid(), SIGKILL);
}
echo $count + 1;
