//! The daemon in its container deploys a rotation beside a failed tag, and its compose keeps to the release.

use super::nas::Nas;

#[test]
fn a_rotation_and_a_job_get_the_image_that_works() {
    let Some(nas) = Nas::open() else { return };
    let push = |token: u32| {
        let web =
            "command: [sh, -c, 'test ! -e /broken && sleep 999'], healthcheck: {test: [NONE]}";
        let file = format!(
            "name: SANDBOX-site\nservices:\n  \
             site: {{image: IMAGES/site, stop_grace_period: 0s, environment: [TOKEN={token}], {web}}}\n  \
             job: {{image: IMAGES/site, profiles: [tools], command: [cat, /VERSION]}}\n"
        );
        nas.sandbox.commit(&[("stacks/site/compose.yaml", &file)], "A token");
    };
    nas.install();
    nas.sandbox.publish("site:latest");
    push(1);
    nas.sync().expect(0);
    let good = nas.sandbox.version("site");
    nas.sandbox.publish_for_user("site:latest", "0", "/broken");
    nas.sandbox.docker(["pull", &nas.sandbox.fill("IMAGES/site")]);
    nas.sync().expect(2);
    push(2);
    nas.sync().expect(2);
    assert!(nas.sandbox.has_env("site", "TOKEN=2") && nas.sandbox.version("site") == good);
    nas.renew("compose site -- run --rm -T job").expect(0).shows(&[&good]);
}
