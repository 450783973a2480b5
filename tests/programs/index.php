<?php
// Answers with the name of its image. The bad version calls a function that does not exist.
ini_set('display_errors', '0');
$version = file_get_contents('/VERSION');
echo str_contains($version, ':bad ') ? render($version) : $version;
