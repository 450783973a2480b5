<?php
// Takes jobs from the list `jobs` of Redis, and exits with 0 after the seconds of its argument.
// The bad version dies on each job.
$end = time() + (int) $argv[1];
$isBad = str_contains(file_get_contents('/VERSION'), ':bad ');
while (!($redis = @fsockopen('redis', 6379))) {
    sleep(1);
}
while (time() < $end) {
    fwrite($redis, "BRPOPLPUSH jobs taken 1\r\n");
    if (trim(fgets($redis)) === '$3') {
        $job = fgets($redis);
        echo $isBad ? handle($job) : $job;
    }
}
