step quick-start/create-a-repository.1
step quick-start/deploy-it.1
printed 'hello: changed'
printed Hello
step quick-start/turn-the-daemon-on.1
step quick-start/push-a-change.1
printed 'Hello again'
step quick-start/push-a-mistake.1
printed /typo
printed 'Break the web server'
printed 'Hello again'
step quick-start/push-a-mistake.2
renew status --check
step quick-start/add-a-stack.1
eventually docker exec another-sleeper-1 /bin/sh -c :
step quick-start/remove-the-example.1
same "$(docker ps -aq)" ''

step quick-start/use-your-own-repository.1
authorise /etc/renew/deploy.key
step quick-start/use-your-own-repository.2
printed SHA256:
step quick-start/use-your-own-repository.3

# The daemon, inside its unit, can use the key.
configure '.defaults.schedule = "@every 2s"'
set_level debug
eventually web_has LEVEL=debug
