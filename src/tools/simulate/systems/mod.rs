//! The simulated legacy systems. Each turns the same families into its own export files.

use std::path::PathBuf;

use async_trait::async_trait;
use time::Date;

use super::places::Geography;
use super::population::Family;
use super::truth::GroundTruth;
use super::{Error, Options};

pub mod assist_hall;
pub mod assist_oversight;
pub mod child_adoption;
pub mod community_platform;
pub mod disability_subsidy;
pub mod disaster_report;
pub mod disclosure;
pub mod econ_verify;
pub mod eldercare;
pub mod fund_payment;
pub mod funeral;
pub mod grassroots_registry;
pub mod hotline;
pub mod marriage;
pub mod med_aid;
pub mod relief_donation;
pub mod rural_dibao;
pub mod rural_welfare;
pub mod senior_allowance;
pub mod shelter;
pub mod smart_community;
pub mod social_org;
pub mod tekun;
pub mod temp_aid;
pub mod urban_dibao;
pub mod veterans_benefit;
pub mod veterans_placement;
pub mod volunteer;

/// A simulated legacy system that writes records about the families that it knows.
#[async_trait]
pub trait SimulatedSystem: Send {
    /// Generates this system's records about the next family of the population, and logs them in the ground truth.
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error>;

    /// Writes the output that had to wait for the last family, and closes the files.
    async fn finish(self: Box<Self>, places: &Geography, truth: &mut GroundTruth) -> Result<(), Error>;
}

/// The settings that every simulated system starts with.
#[derive(Debug, Clone)]
pub struct SystemContext {
    /// The system's output folder, which already exists.
    pub folder: PathBuf,
    /// The seed for all random choices.
    pub seed: u64,
    /// The date of the exports.
    pub today: Date,
    /// Size of the whole population.
    pub persons: u64,
}

/// Creates all simulated systems, each writing to `<out>/<slug>`.
///
/// # Errors
/// A folder or file cannot be created.
pub async fn open(options: &Options) -> Result<Vec<Box<dyn SimulatedSystem>>, Error> {
    Ok(vec![
        // Deaths come first, because other systems use them to determine which payments the rules can detect.
        Box::new(funeral::Funeral::open(system_context(options, funeral::SLUG)?)),
        Box::new(urban_dibao::UrbanDibao::open(system_context(options, urban_dibao::SLUG)?).await?),
        Box::new(senior_allowance::SeniorAllowance::open(system_context(options, senior_allowance::SLUG)?)?),
        Box::new(fund_payment::FundPayment::open(system_context(options, fund_payment::SLUG)?)),
        Box::new(assist_hall::AssistHall::open(&system_context(options, assist_hall::SLUG)?)?),
        Box::new(disaster_report::DisasterReport::open(system_context(options, disaster_report::SLUG)?)),
        Box::new(rural_dibao::RuralDibao::open(system_context(options, rural_dibao::SLUG)?).await?),
        Box::new(temp_aid::TempAid::open(system_context(options, temp_aid::SLUG)?).await?),
        Box::new(econ_verify::EconVerify::open(system_context(options, econ_verify::SLUG)?).await?),
        Box::new(marriage::Marriage::open(system_context(options, marriage::SLUG)?).await?),
        Box::new(relief_donation::ReliefDonation::open(system_context(options, relief_donation::SLUG)?).await?),
        Box::new(disability_subsidy::DisabilitySubsidy::open(system_context(options, disability_subsidy::SLUG)?).await?),
        Box::new(social_org::SocialOrg::open(system_context(options, social_org::SLUG)?).await?),
        Box::new(disclosure::Disclosure::open(system_context(options, disclosure::SLUG)?)?),
        Box::new(veterans_placement::VeteransPlacement::open(system_context(options, veterans_placement::SLUG)?)?),
        Box::new(veterans_benefit::VeteransBenefit::open(system_context(options, veterans_benefit::SLUG)?)),
        Box::new(eldercare::Eldercare::open(system_context(options, eldercare::SLUG)?)?),
        Box::new(volunteer::Volunteer::open(system_context(options, volunteer::SLUG)?)?),
        Box::new(hotline::Hotline::open(system_context(options, hotline::SLUG)?)?),
        Box::new(community_platform::CommunityPlatform::open(system_context(options, community_platform::SLUG)?)?),
        Box::new(smart_community::SmartCommunity::open(system_context(options, smart_community::SLUG)?)?),
        Box::new(tekun::Tekun::open(system_context(options, tekun::SLUG)?)),
        Box::new(med_aid::MedAid::open(system_context(options, med_aid::SLUG)?)),
        Box::new(child_adoption::ChildAdoption::open(system_context(options, child_adoption::SLUG)?)),
        Box::new(shelter::Shelter::open(system_context(options, shelter::SLUG)?)),
        Box::new(assist_oversight::AssistOversight::open(system_context(options, assist_oversight::SLUG)?)),
        Box::new(rural_welfare::RuralWelfare::open(system_context(options, rural_welfare::SLUG)?)),
        Box::new(grassroots_registry::GrassrootsRegistry::open(system_context(options, grassroots_registry::SLUG)?)),
    ])
}

fn system_context(options: &Options, slug: &str) -> Result<SystemContext, Error> {
    let folder = options.out.join(slug);
    std::fs::create_dir_all(&folder).map_err(Error::file(&folder))?;
    Ok(SystemContext { folder, seed: options.seed, today: options.today, persons: options.persons })
}
